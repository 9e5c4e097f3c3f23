# Runs the steps of .ci/run, and has the functions that they share.

readonly skipped=77 # exit status of a step that did not run

skip() { echo "left out: $1"; exit $skipped; }
refuse() { echo "$1" >&2; exit 2; }
is_one_of() { [ -n "$1" ] && grep -qxF -- "$1" < <(printf '%s\n' "${@:2}"); }
sized() { if [ "$TENURE_SIZE" != full ]; then echo "$1"; else echo "$2"; fi; }
module_folders() { git ls-files '*go.mod' | xargs dirname; }

# in_workspace COMMAND...: runs a command on all modules together. They then share one version of each dependency, which is
# compiled and analysed once.
in_workspace() (
  export GOWORK=$scratch/go.work
  [ -e "$GOWORK" ] || go work init $(module_folders) || exit
  "$@"
)

# time_limit: prints how long the tests of one package may take in $step. go test then prints their stacks.
time_limit() {
  if [ "$TENURE_SIZE" != ci ] || [[ $step = mutants:* ]]; then
    echo 100m
  elif is_one_of "$step" "${core[@]}"; then
    echo 10m
  else
    echo 30m
  fi
}

# tests DIR ARGUMENT...: runs go test, and prints the failures and figures. The tests get the garbage collector's defaults.
tests() {
  local dir=$1 events=$scratch/last.json rc
  shift
  (cd "$dir" && gotestsum --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$events" -- \
    -count 1 -timeout "$(time_limit)" -exec "env -u GOGC -u GOMEMLIMIT" "$@")
  rc=$?
  cat "$events" >>"$results/$step.json"
  grep -F 'FIGURE ' "$events" | jq -j .Output
  jq -nr -f .ci/not_run.jq "$events" >"$scratch/not_run" && ! grep . "$scratch/not_run" && return $rc
}

# suites ARGUMENT...: runs tests in the integration module.
suites() { install_java && tests integration $race "$@"; }

# pattern_of NAME...: prints the argument of -run that selects exactly these tests or subtests.
pattern_of() { printf '^%s$\n' "$@" | sed 's|/|$/^|g' | paste -sd '|'; }

# require_passes NAME...: fails unless the last call of tests has passed each of these. go test ignores a name that does not exist.
require_passes() {
  local name passed rc=0
  passed=$(jq -r 'select(.Action == "pass").Test' "$scratch/last.json") || return
  for name; do
    is_one_of "$name" "$passed" || { echo "$name has not passed; a listed test must exist, and must not skip itself"; rc=1; }
  done
  return $rc
}

# with_clusters COMMAND...: the suites that the command runs use the same clusters, which start on first use.
with_clusters() {
  local rc pid input
  coproc go -C integration run ./cluster/share sh -c 'echo "$TENURE_SHARED_CLUSTERS"; cat'
  pid=$COPROC_PID
  input=${COPROC[1]}
  local -x TENURE_SHARED_CLUSTERS
  read -r TENURE_SHARED_CLUSTERS <&"${COPROC[0]}" || return
  "$@"
  rc=$?
  exec {input}>&-
  wait "$pid" && return $rc
}

# expand STEP...: replaces each step that has pieces with a STEP:PIECE for each.
expand() {
  local step piece
  for step; do
    [ -n "${pieces[$step]:-}" ] || echo "$step"
    for piece in ${pieces[$step]:-}; do echo "$step:$piece"; done
  done
}

# run_steps STEP...: continues after a failure, which the summary records.
run_steps() {
  local step start result
  for step in $(expand "$@"); do
    printf '\n=== %s\n' "$step"
    start=$SECONDS
    : >"$results/$step.json"
    (step_${step/:/ }) </dev/null
    case $? in 0) result=pass ;; "$skipped") result=skip ;; *) result=FAIL ;; esac
    printf '%-4s %5ds %s\n' $result $((SECONDS - start)) "$step" | tee -a "$scratch/summary"
  done
}

# run_part STEP...: shares clusters only among suites, because other steps can select other servers.
run_part() {
  local step shared=()
  for step; do
    case $step in
      servers | suite | suite:*) shared+=("$step") ;;
      *) run_steps "$step" ;;
    esac
  done
  [ ${#shared[@]} = 0 ] || with_clusters run_steps "${shared[@]}" || echo "FAIL the shared clusters" | tee -a "$scratch/summary"
}

check_input() {
  local step shallow known=("${core[@]}" "${full[@]}")
  shallow=$(git rev-parse --is-shallow-repository 2>/dev/null) || refuse "this is not a git repository; get the source with 'git clone'"
  [ "$shallow" = false ] || echo "warning: a shallow clone has no released versions; run 'git fetch --unshallow'" >&2
  [[ ! " ${GOFLAGS:-} " =~ \ --?(test\.)?(short|run|skip|json)[\ =] ]] ||
    refuse "GOFLAGS has -${BASH_REMATCH[2]}, which would hide tests or their results; remove it"
  for step; do
    is_one_of "$step" "${known[@]}" $(expand "${known[@]}") ||
      refuse "unknown step '$step'; the core has ${core[*]}, and '.ci/run full list' prints the others"
  done
}

# main sets the variables of the steps: $race is a flag for go or empty, and $results keeps the events of go test.
main() {
  local part parts=("${core[*]}") race= results=$PWD/bin/ci
  case ${1:-} in
    -h | --help) sed -n '2,/^set /s/^# \?//p' .ci/run; return ;;
    "") export TENURE_SIZE=ci TENURE_PROFILE=current ;;
    wide) export TENURE_SIZE=ci TENURE_PROFILE=current; race=-race parts=("${wide[@]}"); shift ;;
    full) export TENURE_SIZE=full TENURE_PROFILE=current; race=-race parts=($(expand "${full[@]}")); shift ;;
    *) export TENURE_SIZE=${TENURE_SIZE:-ci} ;;
  esac
  if [ "$*" = list ]; then
    printf '%s\n' "${parts[@]}"
    return
  fi
  check_input "$@"
  [ $# = 0 ] || parts=("$*")

  scratch=$(mktemp -d) || return
  trap 'rm -rf "$scratch"' EXIT
  trap 'exit 130' INT
  mkdir -p "$results" && install_runner || return
  for part in "${parts[@]}"; do run_part $part; done
  printf '\n=== summary after %ds; the events of go test are in bin/ci\n' $SECONDS
  cat "$scratch/summary" && ! grep -q ^FAIL "$scratch/summary"
}

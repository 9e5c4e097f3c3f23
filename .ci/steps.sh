# The step runner of .ci/run, and the functions that its steps share.

source .ci/watch.sh

readonly skipped=77 # exit status of a step that did not run

skip() { echo "left out: $1"; exit $skipped; }
retry() { "$@" || { sleep 5; "$@"; } || { sleep 30; "$@"; }; }
module_folders() { git ls-files '*go.mod' | xargs dirname; }

# in_workspace COMMAND...: runs a command on all modules together. They then share one version of each dependency, which is
# compiled and analysed once.
in_workspace() (
  export GOWORK=$logs/$step.work
  [ -e "$GOWORK" ] || go work init $(module_folders) || exit
  "$@"
)

# use_newest MODULE...: gives the rest of the step the latest versions, and prints them. A temporary module requires them in a
# workspace, so no go.mod changes.
use_newest() {
  local folder requirements
  folder=$(mktemp -d -p "$logs") || return
  requirements=$(go list -m -f '-require={{.Path}}@{{.Version}}' "${@/%/@latest}") || return
  go -C "$folder" mod init newest 2>/dev/null || return
  go -C "$folder" mod edit $requirements || return
  export GOWORK=$folder/go.work
  go work init "$folder" $(module_folders) || return
  go list -m "$@"
}

# tests DIR ARGUMENT...: runs go test, keeps its events for the total, and prints failures and figures. The tests run with the
# garbage collector's defaults, and under the time limit of their step.
tests() {
  local dir=$1
  shift
  (cd "$dir" && go test -json -count 1 -exec "env -u GOGC -u GOMEMLIMIT" -timeout 0 "$@") | tee -a "$logs/$step.json" | "$logs/report" "$step"
}

# suites ARGUMENT...: runs tests in the integration module.
suites() { install_java && tests integration $race "$@"; }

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

# count STEP pass|fail|skip: adds a step to the total, as an event of go test.
count() {
  printf '{"Action":"%s","Package":"ci","Test":"%s","Output":"%s"}\n' output "$1" "left out: " "$2" "$1" "" >>"$logs/$1.json"
}

# parts_of STEP|PART...: prints the parts of the steps. A step without pieces is one part.
parts_of() {
  local step piece
  for step; do
    [ -n "${pieces[$step]:-}" ] || echo "$step"
    for piece in ${pieces[$step]:-}; do echo "$step:$piece"; done
  done
}

# run_step: calls the function of $step with the piece that it names, or with all pieces. $race is a flag for go, or empty.
run_step() {
  local arguments=${pieces[$step]:-} race= watcher input rc
  [ "$TENURE_SIZE" != full ] || race=-race
  [[ $step != *:* ]] || arguments=${step#*:}
  exec {input}> >(watch_step)
  watcher=$!
  (
    exec {input}>&-
    echo $BASHPID >"$logs/$step.pid"
    "step_${step%%:*}" $arguments
  ) >"$logs/$step.log" 2>&1 </dev/null
  rc=$?
  exec {input}>&-
  wait "$watcher" && return $rc
}

# run_steps STEP|PART...: leaves the last one's result in $result.
run_steps() {
  local step heading TIMEFORMAT='%0Rs; CPU %0Us user, %0Ss system'
  for step; do
    { time run_step 2>/dev/null; } 2>"$logs/$step.time"
    case $? in 0) result=pass ;; "$skipped") result=skip ;; *) result=fail ;; esac
    [ $result = fail ] || rm "$logs/$step.pid"
    count "$step" $result
    heading="$step: $result ($(cat "$logs/$step.time"))"
    printf '\n=== %s\n%s\n' "$heading" "$(cat "$logs/$step.log")"
    echo "$heading" >>"$logs/summary"
  done
}

# run_lanes: runs the core.
run_lanes() {
  local lane pid pids=() background_pid rc=0
  touch "$logs/foreground"
  (
    trap 'exit 130' INT
    renice -n 19 $BASHPID >/dev/null
    yields_while=$logs/foreground run_steps "${background[@]}"
  ) &
  background_pid=$!
  run_steps "${first[@]}"
  for lane in "${lanes[@]}"; do
    (
      trap 'exit 130' INT
      run_lane $lane
    ) &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || rc=1; done
  rm "$logs/foreground"
  wait "$background_pid" && return $rc
}

# run_lane STEP|PART...: shares clusters only among suites, because other steps can select other servers.
run_lane() {
  if printf '%s\n' "$@" | grep -qv '^suite'; then run_steps "$@"; else with_clusters run_steps "$@"; fi
}

# run_core [list|STEP|PART...]: each line of the list is one job of the workflow.
run_core() {
  local rc=0
  case $* in
    list) printf '%s\n' "${background[*]}" "${first[*]}" "${lanes[@]}"; return ;;
    "") run_lanes || rc=1 ;;
    *) run_lane "$@" || rc=1 ;;
  esac
  printf '\n=== summary\n%s\n' "$(cat "$logs/summary")"
  printf '\n=== done after %ds\n' "$SECONDS"
  "$logs/report" total "$logs"/*.json && return $rc
}

refuse() { echo "$1" >&2; exit 2; }
is_one_of() { [ -n "$1" ] && grep -qxF -- "$1" < <(printf '%s\n' "${@:2}"); }

check_input() {
  local step shallow
  shallow=$(git rev-parse --is-shallow-repository 2>/dev/null) || refuse "this is not a git repository; get the source with 'git clone'"
  [ "$shallow" = false ] || echo "warning: a shallow clone has no released versions; run 'git fetch --unshallow'" >&2
  is_one_of "${TENURE_PROFILE:-current}" current older || refuse "TENURE_PROFILE is '$TENURE_PROFILE'; it must be current or older"
  [[ ${TENURE_MINUTES:-1} =~ ^[1-9][0-9]*$ ]] || refuse "TENURE_MINUTES is '$TENURE_MINUTES'; it must be a whole number above 0"
  [[ ! " ${GOFLAGS:-} " =~ \ --?(test\.)?(short|run|skip|json)[\ =] ]] ||
    refuse "GOFLAGS has -${BASH_REMATCH[2]}, which would hide tests or their results; remove it"
  [ "$*" != list ] || return 0
  ! is_one_of list "$@" || refuse "list must stand alone; remove the other names from '$*'"
  for step; do
    is_one_of "$step" "${all[@]}" $(parts_of "${all[@]}") ||
      refuse "unknown step '$step'; '.ci/run full list' prints the parts, and the steps are: ${all[*]}"
  done
}

# remove_logs: keeps them if a step has failed or was interrupted, because only such a step leaves its process id.
remove_logs() { compgen -G "$logs/*.pid" >/dev/null || rm -rf "$logs"; }

main() {
  local mode=core base= changed_files=
  export TENURE_SIZE=ci
  case ${1:-} in
    -h | --help) sed -n '2,/^set /s/^# \?//p' .ci/run; return ;;
    ci) shift ;;
    full) mode=full TENURE_SIZE=full; shift ;;
    changed)
      [ $# -ge 2 ] || refuse "changed needs the commit that the change starts from, as in '.ci/run changed origin/main'"
      mode=changed TENURE_SIZE=long base=$2
      shift 2
      ;;
  esac
  check_input "$@"
  logs=$(mktemp -d)
  trap remove_logs EXIT
  trap 'exit 130' INT
  mkdir -p "$cache" || return
  go build -o "$logs/report" ./.ci/report || return
  case $mode in
    core) run_core "$@" ;;
    changed) run_changed "$@" ;;
    full) run_recorded "$(parts_of "${all[@]}")" "$@" ;;
  esac
}

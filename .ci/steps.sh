# The step runner of .ci/run, and the functions that its steps share.

readonly skipped=77 # exit status of a step that did not run

skip() { echo "left out: $1"; exit $skipped; }
retry() { "$@" || { sleep 5; "$@"; } || { sleep 30; "$@"; }; }
module_folders() { git ls-files '*go.mod' | xargs dirname; }

# in_workspace COMMAND...: runs a command on all modules together. They then share one version of each dependency, which is
# compiled and analysed once.
in_workspace() (
  export GOWORK=$logs/go.work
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

# install_packages PACKAGE...: installs missing Debian packages, one lane at a time.
install_packages() (
  command -v apt-get >/dev/null || exit 0 # the tests name what is missing
  flock 9
  missing=()
  for package; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || exit 0
  retry apt-get update -qq && DEBIAN_FRONTEND=noninteractive retry apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
) 9>"$cache/apt.lock"

# tests DIR ARGUMENT...: runs go test, keeps its events for the total, and prints failures and figures. The tests run with the
# garbage collector's defaults.
tests() {
  local dir=$1 limit=${time_limit:-$(sized 30m 90m)}
  shift
  (cd "$dir" && ${wrapper:-} go test -json -exec "env -u GOGC -u GOMEMLIMIT" -timeout "$limit" "$@") | tee -a "$logs/$step.json" | "$logs/report" "$step"
}

install_java() {
  ls /usr/lib/jvm/*17*/bin/java >/dev/null 2>&1 || install_packages openjdk-17-jre-headless || return
  command -v mvn >/dev/null || install_packages maven
}

# suites ARGUMENT...: runs integration packages one at a time, on shared clusters.
suites() {
  install_java || return
  wrapper="go run $race ./cluster/share" tests integration $race -p 1 "$@"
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

# has_race_turn STEP: reports whether the share gives the step the race detector. A turn is two successive shares, because
# some tests run only in even or in odd shares.
has_race_turn() {
  local spare
  case $TENURE_SHARE in
    all) return 0 ;;
    none) return 1 ;;
  esac
  spare=$((TENURE_SHARE - $(parts_of "${rotating[@]}" | wc -l)))
  [ "$spare" -ge 0 ] && is_one_of "$1" ${race_turns[spare / 2 % ${#race_turns[@]}]}
}

# run_step: calls the function of $step with the piece that it names, or with all pieces. $race is a flag for go, or empty.
run_step() {
  local arguments=${pieces[$step]:-} race=
  ! has_race_turn "${step%%:*}" || race=-race
  [[ $step != *:* ]] || arguments=${step#*:}
  ("step_${step%%:*}" $arguments) >"$logs/$step.log" 2>&1 </dev/null
}

# run_steps STEP|PART...: leaves the last one's result in $result.
run_steps() {
  local step heading TIMEFORMAT='%0Rs; CPU %0Us user, %0Ss system'
  for step; do
    { time run_step; } 2>"$logs/$step.time"
    case $? in 0) result=pass ;; "$skipped") result=skip ;; *) result=fail ;; esac
    count "$step" $result
    heading="$step: $result ($(cat "$logs/$step.time"))"
    printf '\n=== %s\n%s\n' "$heading" "$(cat "$logs/$step.log")"
    echo "$heading" >>"$logs/summary"
    [ $result != fail ] || grep -A 15 '^FAIL ' "$logs/$step.log" | head -n 50 | cut -c -500 >>"$logs/summary"
  done
}

# run_lanes: runs the steps of a plain run.
run_lanes() {
  local lane pid pids=() rc=0
  (
    trap 'exit 130' INT
    renice -n 19 $BASHPID >/dev/null
    run_steps "${background[@]}"
  ) &
  pids+=($!)
  run_steps "${first[@]}"
  for lane in "${lanes[@]}"; do
    (
      trap 'exit 130' INT
      run_steps $lane
    ) &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || rc=1; done
  run_steps $(rotating_parts)
  return $rc
}

# rotating_parts: prints the share's parts of the rotating steps.
rotating_parts() {
  local part index=0
  for part in $(parts_of "${rotating[@]}"); do
    if [ "$TENURE_SHARE" = all ] || [ "$TENURE_SHARE" = $index ]; then echo "$part"; fi
    index=$((index + 1))
  done
}

refuse() { echo "$1" >&2; exit 2; }
is_one_of() { [ -n "$1" ] && grep -qxF -- "$1" < <(printf '%s\n' "${@:2}"); }

# choose_share: gives successive commits successive shares, unless TENURE_SHARE is set.
choose_share() {
  local shallow
  shallow=$(git rev-parse --is-shallow-repository 2>/dev/null) || refuse "this is not a git repository; get the source with 'git clone'"
  [ "$shallow" = false ] || echo "warning: a shallow clone has no released versions, and its share never changes; run 'git fetch --unshallow'" >&2
  export TENURE_SHARE=${TENURE_SHARE:-$(($(git rev-list --count HEAD) % shares))}
}

check_input() {
  local step needed
  needed=$(($(parts_of "${rotating[@]}" | wc -l) + 2 * ${#race_turns[@]}))
  [ "$shares" -ge "$needed" ] || refuse "there are $shares shares; the rotating parts and race turns need $needed; raise testutil.Shares"
  is_one_of "$TENURE_SHARE" all none $(seq 0 $((shares - 1))) ||
    refuse "TENURE_SHARE is '$TENURE_SHARE'; it must be a number from 0 to $((shares - 1)), all or none"
  is_one_of "${TENURE_PROFILE:-current}" current older || refuse "TENURE_PROFILE is '$TENURE_PROFILE'; it must be current or older"
  [[ ${TENURE_MINUTES:-1} =~ ^[1-9][0-9]*$ ]] || refuse "TENURE_MINUTES is '$TENURE_MINUTES'; it must be a whole number above 0"
  [ "$*" != list ] || return 0
  for step; do
    is_one_of "$step" "${all[@]}" $(parts_of "${all[@]}") ||
      refuse "unknown step '$step'; '.ci/run full list' prints the parts, and the steps are: ${all[*]}"
  done
}

main() {
  local step left_out=() rc=0
  case ${1:-} in -h | --help) sed -n '2,/^set /s/^# \?//p' .ci/run; return ;; esac
  choose_share
  check_input "$@"
  logs=$(mktemp -d)
  trap 'rm -rf "$logs"' EXIT
  trap 'exit 130' INT
  case "$TENURE_SIZE $*" in
    "ci list") printf '%s\n' "${all[@]}"; return ;;
    "full list") list_records; return ;;
  esac
  mkdir -p "$cache" || return
  go build -o "$logs/report" ./.ci/report || return
  if [ "$TENURE_SIZE" = full ]; then
    run_full "$@"
    return
  fi

  echo "=== share $TENURE_SHARE; to repeat it: ${TENURE_PROFILE:+TENURE_PROFILE=$TENURE_PROFILE }TENURE_SHARE=$TENURE_SHARE .ci/run $*"
  if [ $# -gt 0 ]; then run_steps "$@"; else run_lanes || rc=1; fi
  for step in "${all[@]}"; do
    compgen -G "$logs/$step[.:]*" >/dev/null || { left_out+=("$step"); count "$step" skip; }
  done
  printf '\n=== summary\n%s\n' "$(cat "$logs/summary")"
  printf '\n=== done after %ds; share: %s; steps left out: %s\n' "$SECONDS" "$TENURE_SHARE" "${left_out[*]:-none}"
  "$logs/report" total "$logs"/*.json && return $rc
}

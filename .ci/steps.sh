# The step runner of .ci/run, and the functions that its steps share.

readonly skipped=77 # exit status of a step that did not run

skip() { echo "left out: $1"; exit $skipped; }
retry() { "$@" || { sleep 5; "$@"; } || { sleep 30; "$@"; }; }

# in_workspace COMMAND...: runs a command on all modules together. They then share one version of each dependency, which is
# compiled and analysed once.
in_workspace() (
  export GOWORK=$logs/go.work
  [ -e "$GOWORK" ] || go work init $(git ls-files '*go.mod' | xargs dirname) || exit
  "$@"
)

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
) 9>"$logs/apt.lock"

# tests DIR ARGUMENT...: runs go test, keeps its events for the total, and prints failures and figures. The tests run with the
# garbage collector's defaults.
tests() {
  local dir=$1
  shift
  (cd "$dir" && ${wrapper:-} go test -json -exec "env -u GOGC -u GOMEMLIMIT" -timeout "$(sized 20m 4h)" "$@") | tee -a "$logs/$step.json" | "$logs/report" "$step"
}

# suites ARGUMENT...: runs integration packages one at a time, on shared clusters.
suites() {
  ls /usr/lib/jvm/*17*/bin/java >/dev/null 2>&1 || install_packages openjdk-17-jre-headless || return
  command -v mvn >/dev/null || install_packages maven || return
  [ "$TENURE_SIZE" = ci ] || command -v npm >/dev/null || install_packages nodejs npm || return
  wrapper="go run -race ./cluster/share" tests integration -race -p 1 "$@"
}

# count STEP pass|fail|skip: adds a step to the total, as an event of go test.
count() {
  printf '{"Action":"%s","Package":"ci","Test":"%s","Output":"%s"}\n' output "$1" "left out: " "$2" "$1" "" >>"$logs/$1.json"
}

run_step() { ("step_$step") >"$logs/$step.log" 2>&1 </dev/null; }

run_steps() {
  local step result TIMEFORMAT='%0Rs; CPU %0Us user, %0Ss system'
  for step; do
    { time run_step; } 2>"$logs/$step.time"
    case $? in 0) result=pass ;; "$skipped") result=skip ;; *) result=fail ;; esac
    count "$step" $result
    printf '\n=== %s: %s (%s)\n%s\n' "$step" $result "$(cat "$logs/$step.time")" "$(cat "$logs/$step.log")"
  done
}

main() {
  local step lane pids=() left_out=() rc=0
  if [ "${1:-}" = list ]; then printf '%s\n' "${all[@]}"; return; fi
  for step; do
    declare -F "step_$step" >/dev/null || { echo "unknown step '$step'; the steps are: ${all[*]}" >&2; return 2; }
  done
  logs=$(mktemp -d)
  trap 'rm -rf "$logs"' EXIT
  go build -o "$logs/report" ./.ci/report || return

  if [ $# -gt 0 ]; then
    run_steps "$@"
  elif [ "$TENURE_SIZE" = full ]; then
    run_steps "${all[@]}"
  else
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
    for lane in "${pids[@]}"; do wait "$lane" || rc=1; done
  fi

  for step in "${all[@]}"; do
    [ -e "$logs/$step.json" ] || { left_out+=("$step"); count "$step" skip; }
  done
  printf '\n=== done after %ds; share: %s; steps left out: %s\n' "$SECONDS" "$share" "${left_out[*]:-none}"
  "$logs/report" total "$logs"/*.json && return $rc
}

# Says what a running step waits for, and stops it at its time limit.

progress_interval=60 # seconds
stacks_time=5        # seconds for a test binary to print its stacks

# limit_of STEP|PART: prints the seconds that .ci/limits allows.
limit_of() {
  local name core long minutes=
  while read -r name core long; do
    [ "$name" = "$1" ] || { [ -z "$minutes" ] && [ "$name" = "${1%%:*}" ]; } || continue
    case $TENURE_SIZE in ci) minutes=$core ;; long) minutes=$long ;; esac
  done <.ci/limits
  [[ $minutes =~ ^[0-9]+$ ]] || minutes=100
  echo $((minutes * 60))
}

# descendants PID: prints the ids of the processes that it has started, directly or not.
descendants() {
  local child
  for child in $(pgrep -P "$1"); do
    echo "$child"
    descendants "$child"
  done
}

# describe_step PID: prints the tests of $step that have run longest. Without any, it prints the commands of the step's shell.
describe_step() {
  local pids
  "$logs/report" running "$logs/$step".json "$logs/$step":*.json | grep . && return
  pids=$(descendants "$1")
  [ -z "$pids" ] || ps -o comm= $pids | grep -vxE 'bash|run|tee|report' | sort -u | xargs echo no test is running, only
}

# stop_step PID: prints the step's processes, makes its test binaries print their stacks, and kills the processes.
stop_step() {
  local pids pid
  pids=$(descendants "$1")
  ps -o pid,ppid,etime,time,args "$1" $pids | cut -c -200
  for pid in $pids; do
    [[ $(readlink "/proc/$pid/exe") != *.test* ]] || kill -QUIT "$pid"
  done
  sleep $stacks_time
  kill -KILL "$1" $pids $(descendants "$1") 2>/dev/null
}

# watch_step: runs beside $step until its own input ends. It fails if it has stopped the step. The step's time does not count while
# the file that $yields_while names exists.
watch_step() {
  local limit start deadline remaining pid
  limit=$(limit_of "$step")
  start=$SECONDS
  deadline=$((start + limit))
  remaining=$limit
  echo "--- $step starts, and logs to $logs/$step.log"
  while [ "$remaining" -gt 0 ]; do
    read -rt $((remaining < progress_interval ? remaining : progress_interval))
    [ $? -gt 128 ] || return 0 # A higher status means that read has timed out.
    pid=$(cat "$logs/$step.pid")
    [ ! -e "${yields_while:-}" ] || deadline=$((SECONDS + limit))
    echo "--- $step has run for $((SECONDS - start))s of at most $((deadline - start))s: $(describe_step "$pid")"
    remaining=$((deadline - SECONDS))
  done
  echo "--- $step has reached its time limit, which .ci/limits sets"
  stop_step "$pid"
  return 1
}

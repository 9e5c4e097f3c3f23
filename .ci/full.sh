# The steps that only `.ci/run full` has.

full=(
  format vet staticcheck api typecheck vulnerabilities alerts quick unit modules protocols suite
  mutants faults older drivers fuzz ports containers idle memory installable histories simulation freezes pairs soak
)
pieces+=(
  [older]="conformance safety hostile kafka state outbox locks journal shard slow"
  [drivers]="unit kafka cassandra fork"
  [soak]="hostile kafka"
  [memory]="48-32 48-256 480-32 480-256 volume" # partitions and MiB of the budget
  [faults]="lease cassandra kafka"
  [pairs]="leases writes takeover"
  [ports]="386 driver builds"
  [containers]="modules compose image"
  [idle]="standby balance"
  [mutants]=$(sed -nE 's/^\t\{"(\w+)", .*/\1/p' internal/testing/mutants/mutants_test.go)
)

step_installable() { install_seaweedfs && .ci/installable; }
# The tests with a 32-bit int, the oldest driver v2, which its own module requires, and the other platforms.
step_ports() {
  case $1 in
    386) GOARCH=386 tests . $virtual_time $(sized -short "") $(packages_except) ;;
    driver) tests cassandra/gocqlv2 -race . ;;
    builds) build_for linux/arm linux/arm64 darwin/arm64 windows/amd64 freebsd/amd64 ;;
  esac
}
# The flags only make the build faster.
build_for() {
  local platform
  for platform; do
    GOOS=${platform%/*} GOARCH=${platform#*/} go build -gcflags='all=-l -dwarf=false' ./... || return
  done
}

# Runs the cases that the unit step leaves out under the race detector. Injects a fault at every request of every operation, and
# at one in N pairs of requests.
step_faults() {
  local -A packages=([kafka]=./kafka [lease]=./ownership/lease [cassandra]="./cassandra ./cassandra/cqlfake/internal/engine")
  TENURE_FAULT_PAIRS=$(sized 48 1) TENURE_NET_FAULTS=1 TENURE_NET_PAIRS=200 tests . $virtual_time \
    -run 'Anywhere|TestSettle|TestGroupsInTrouble|TestMemoryOfManyNames|TestMemoryIsBounded|IsCheap|FairAndCheap|TestEveryCode|MemberCost|TestOverloadedLock' \
    ${packages[$1]}
}
# Injects a fault at every pair of requests to Cassandra, where the faults step samples the pairs. That takes about two hours of
# processor time. The piece "leases" has the operations that the other pieces do not name.
step_pairs() {
  local test=^TestTwoTroublesAnywhere$ writes='close|take_over_a_partition|fenced_write' takeover=kill_and_claim
  export TENURE_NET_PAIRS=1
  case $1 in
    leases) tests . -run "$test" -skip "$test/^($writes|$takeover)\$" ./cassandra ;;
    writes) tests . -run "$test/^($writes)\$" ./cassandra ;;
    takeover) tests . -run "$test/^$takeover\$" ./cassandra ;;
  esac
}
step_mutants() {
  install_java && install_sql && install_seaweedfs || return
  tests . ./internal/testing/mutants -tags mutants -run "^TestMutants\$/^$1\$"
}

# Runs the 1,000 seeds of TestRandomScenarios, which the full run's unit step skips. The race detector would make them several
# times slower, and has nothing to find, because the simulation runs on one goroutine.
step_simulation() { TENURE_SIZE=full tests . -run '^TestRandomScenarios$' ./internal/sharding/supervise; }
# The fence suite runs this test at its usual size. At full size it exceeds the timeout under the race detector.
step_histories() { TENURE_SIZE=full tests integration -run '^TestHistoriesInVirtualTime$' ./fence; }
# These tests limit a request rate or a latency, so no other test may load the machine.
step_idle() {
  export TENURE_SIZE=full
  case $1 in
    standby) suites -run '^TestIdleStandby$' ./cassandra ;;
    balance) suites -run '^TestBalance$/^cassandra$' ./shard ;;
  esac
}
# The Kafka suite runs this test at its usual size. At full size it takes about half an hour.
step_freezes() { TENURE_SIZE=full suites -parallel 6 -run '^TestFrozenTransaction$' ./kafka; }
# These tests move gigabytes, which takes hours under the race detector.
step_memory() {
  local pattern="TestWorkerMemory/^${1%-*}\$/^${1#*-}MiB"
  [ "$1" != volume ] || pattern=TestWorkerFetchVolume
  TENURE_SIZE=full race= suites -run "$pattern" ./kafka
}
step_soak() { TENURE_SIZE=full suites -run '^TestSoak$' "./$1"; }

# Repeats suites on Kafka 3.9 and Cassandra 4.1 with Paxos v1. Their own steps have the full sizes and the race detector.
step_older() {
  local race=
  export TENURE_PROFILE=older TENURE_SIZE=long
  case $1 in
    conformance) TENURE_TEST_NODES=1 suites -run 'TestStore|TestFence|TestOwnership' ./cassandra ;;
    *) step_suite "$1" ;;
  esac
}
# Repeats the usual tests with the newest drivers, which users can select over the minimum versions in go.mod.
step_drivers() {
  local race=
  export TENURE_SIZE=ci
  use_newest github.com/twmb/franz-go{,/pkg/kadm,/pkg/kmsg,/pkg/kfake} github.com/gocql/gocql || return
  case $1 in
    unit) install_crontab && tests . $virtual_time $(packages_except) ;;
    kafka) step_suite kafka && step_suite locks ;;
    cassandra) step_suite cassandra && step_suite fence ;;
    fork) with_fork ;;
  esac
}
# use_newest MODULE...: gives the rest of the step the latest versions, and prints them. A temporary module requires them in a
# workspace, so no go.mod changes.
use_newest() {
  local folder requirements
  folder=$(mktemp -d -p "$scratch") || return
  requirements=$(go list -m -f '-require={{.Path}}@{{.Version}}' "${@/%/@latest}") || return
  go -C "$folder" mod init newest 2>/dev/null || return
  go -C "$folder" mod edit $requirements || return
  export GOWORK=$folder/go.work
  go work init "$folder" $(module_folders) || return
  go list -m "$@"
}
# Pauses a node under ScyllaDB's fork of gocql, which has its own code for writing to a connection.
with_fork() {
  go work edit -replace github.com/gocql/gocql=github.com/scylladb/gocql@v1.19.0 || return
  TENURE_SIZE=long suites -run '^TestPausedNodeCorruptsNoRow$' ./cassandra
}

# The unit step runs the corpora in testdata/fuzz. This step searches for new inputs. Its limits are counts, because Go 1.26
# can report the end of a time limit as a failure, and restarts a worker after each minimization that reaches one.
# -parallel must differ from the number of processors, because cqlfake's TestMain replaces that value with 12. So many workers
# starve on a small machine, and Go fails a worker that needs 10 s for one input.
step_fuzz() {
  local file target full
  while IFS=: read -r file target; do
    full=2000000
    [[ $file != cassandra/cqlfake/* ]] || full=200000 # these targets run whole statements, and are ten times slower
    go test -C "$(dirname "$file")" -run '^$' -fuzz "^${target#func }\$" -fuzztime "$(sized 20000 $full)x" -fuzzminimizetime 50x \
      -parallel $(($(nproc) + 1)) | tail -30 || return
  done < <(git ls-files -z '*_test.go' | xargs -0 grep -HoE '^func Fuzz\w+')
}

step_containers() {
  retry .ci/images/build && retry .ci/images/compose-plugin || return
  docker ps -aq --filter label=com.docker.compose.project=tenure-test | xargs -r docker rm -fv # left by a killed run
  # The reaper's image may be unavailable, and this machine may itself be a container.
  export TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1
  case $1 in
    compose) retry docker compose -f compose/compose.yaml build --quiet && tests integration ./compose ;;
    image) check_release_image ;;
    modules)
      tests containertest $race ./... &&
        CONTAINERS=1 .ci/installable containertest &&
        in_containers ./cluster ./kafka &&
        TENURE_TEST_NODES=1 in_containers ./cassandra
      ;;
  esac
}
# Builds the release's image from the files that GoReleaser gives it, and copies the command out of it with the manual's line.
# The image gets another name, so that it cannot hide a published one.
check_release_image() {
  local context=$scratch/image copy
  copy=$(git grep -h '^COPY --from=ghcr.io/' -- docs) || refuse "no page in docs has a COPY line for the release's image"
  .ci/licenses && mkdir -p "$context/bin" && mv bin/licenses "$context/bin" || return
  CGO_ENABLED=0 go build -o "$context/tenure" ./cmd/tenure || return
  docker build -q -t tenure-test-release -f cmd/tenure/Dockerfile "$context" && docker run --rm tenure-test-release version || return
  printf 'FROM golang:1.26\n%s\n' "$copy" | sed 's/--from=[^ ]*/--from=tenure-test-release/' | docker build -q -t tenure-test-copy - &&
    docker run --rm tenure-test-copy tenure version
}
in_containers() {
  TENURE_SERVERS=containers tests integration $race -p 1 \
    -run 'TestStore|TestFence|TestOwnership|TestContainers' -skip 'TestOwnership/hashed' "$@"
}

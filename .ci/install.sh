# Installs what the steps of .ci/run need.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/tenure-servers

retry() { "$@" || { sleep 5; "$@"; } || { sleep 30; "$@"; }; }

# install_for SUITE: installs the servers and tools of a folder in integration, except Cassandra and Kafka.
install_for() {
  install_packages nftables libfaketime || return
  case $1 in
    endtoend) install_browser ;;
    blame) install_sql && install_redis && install_seaweedfs ;;
    cli) install_sql && install_packages python3-cassandra python3-psycopg && install_deployment_tools ;;
    monitoring) install_sql && install_prometheus prometheus ;;
    sqlfence) install_sql && install_pgbouncer ;;
    cluster | manual | s3fence | upgrade) install_sql && install_seaweedfs ;;
    *) install_sql ;;
  esac
}

# install_runner: installs what runs go test and reads its events.
install_runner() {
  install_packages jq || return
  command -v jq >/dev/null || refuse "the tests need jq; put it on the PATH"
  install_go_tool gotest.tools/gotestsum@v1.13.0
}

install_java() {
  ls /usr/lib/jvm/*17*/bin/java >/dev/null 2>&1 || install_packages openjdk-17-jre-headless || return
  command -v mvn >/dev/null || install_packages maven
}
install_spin() { install_packages spin gcc tcc; }
install_sql() { install_packages postgresql mariadb-server-core util-linux; }
install_seaweedfs() { install_conda weed seaweedfs-4.18 seaweedfs=4.18; }

# Long tests drive the demo's page in Chromium.
install_browser() {
  [ "$TENURE_SIZE" != ci ] || return 0
  install_packages chromium
}

# Long tests check the systemd unit, the Kubernetes manifest and the alerts with their own tools.
install_deployment_tools() {
  [ "$TENURE_SIZE" != ci ] || return 0
  install_prometheus prometheus || return
  install_packages systemd && install_conda kube-apiserver kubernetes-1.34.3 kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd
}

# Only installs the program of the package redis-server, whose installation would start a server.
install_redis() {
  PATH=$PATH:$scratch/redis
  ! command -v redis-server >/dev/null || return 0
  install_packages redis-tools && mkdir -p "$scratch/redis" && ln -sf "$(command -v redis-check-rdb)" "$scratch/redis/redis-server"
}

# A test compares cron expressions with crontab -n, which needs root. The package is only unpacked, because its installation
# would start the daemon.
install_crontab() {
  PATH=$PATH:$scratch/cron/usr/bin
  ! command -v crontab >/dev/null && command -v apt-get >/dev/null && [ "$(id -u)" = 0 ] || return 0
  mkdir -p /var/spool/cron/crontabs && unpack_package crontab "$scratch/cron" cron
}

# A long test runs PgBouncer. The package is only unpacked, because its installation would start a server.
install_pgbouncer() {
  [ "$TENURE_SIZE" != ci ] || return 0
  PATH=$PATH:$scratch/pgbouncer/usr/sbin
  install_packages libc-ares2 libevent-2.1-7 || return
  command -v pgbouncer >/dev/null || ! command -v apt-get >/dev/null || unpack_package pgbouncer "$scratch/pgbouncer" pgbouncer
}

# install_prometheus promtool|prometheus: only unpacks the package, because its installation would start a server.
install_prometheus() {
  PATH=$PATH:$scratch/prometheus/usr/bin
  command -v "$1" >/dev/null || ! command -v apt-get >/dev/null || unpack_package "$1" "$scratch/prometheus" prometheus
}

# unpack_package PROGRAM FOLDER PACKAGE: unpacks the package that has the program's name, or else PACKAGE.
unpack_package() (
  program=$1 folder=$2 package=$3
  download() { apt-get download -qq "$program" 2>/dev/null || apt-get download -qq "$package"; }
  cd "$(mktemp -d -p "$scratch")" || exit
  download || { retry apt-get update -qq && retry download; } || exit
  dpkg-deb -x ./*.deb "$folder"
)

# install_packages PACKAGE...: installs missing Debian packages.
install_packages() {
  local package missing=()
  command -v apt-get >/dev/null || return 0 # the tests name what is missing
  for package; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  retry apt-get update -qq && DEBIAN_FRONTEND=noninteractive retry apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

# install_conda PROGRAM FOLDER PACKAGE...: installs a program that Debian lacks from conda-forge, into a folder of the cache.
install_conda() {
  local folder=$cache/$2
  PATH=$PATH:$folder/bin
  ! command -v "$1" >/dev/null || return 0
  command -v micromamba >/dev/null || refuse "the tests need $1 ($3); put it on the PATH, or install micromamba"
  retry micromamba create -q -y -p "$folder" -c conda-forge "${@:3}" >/dev/null
}

# install_go_tool PACKAGE@VERSION: installs a command into a folder of the cache. Linters must be built with the Go that they check.
install_go_tool() {
  local folder
  folder=$cache/${1##*/}-$(go env GOVERSION)
  PATH=$folder:$PATH
  compgen -G "$folder/*" >/dev/null || GOBIN=$folder retry go install "$1"
}

# Three workers move payments from Kafka to Cassandra. See README.md.
name: tenure

x-ours: &ours
  image: tenure-demo
  pull_policy: never # the service demo builds it
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 256m
  stop_grace_period: 20s # a worker releases what it owns

x-worker: &worker
  <<: *ours
  depends_on: [demo]

services:
  enough-memory: # with too little memory, the servers hang instead of failing
    image: apache/kafka:4.4.0
    environment:
      MEMORY_NEEDED: ${MEMORY_NEEDED:-1300} # MB
    network_mode: none
    entrypoint: [bash, -c]
    command:
      - |
        while read -r name kilobytes _; do
          [ "$$name" != MemAvailable: ] || free=$$((kilobytes / 1024))
        done </proc/meminfo
        [ -e /tmp/enough ] || [ "$$free" -ge "$$MEMORY_NEEDED" ] && exec touch /tmp/enough # check only at the first start
        echo "Docker has $$free MB of free memory, and this needs $$MEMORY_NEEDED MB. Close something, or give Docker more."
        exit 1

  cassandra:
    image: cassandra:5.0.9
    depends_on: &memory
      enough-memory: {condition: service_completed_successfully}
    attach: false # docker compose logs cassandra
    environment:
      CASSANDRA_CLUSTER_NAME: tenure
      CASSANDRA_ENDPOINT_SNITCH: GossipingPropertyFileSnitch
      CASSANDRA_DC: datacenter1
      CASSANDRA_NUM_TOKENS: 1
      CASSANDRA_SEEDS: cassandra
      MAX_HEAP_SIZE: 512M
      HEAP_NEWSIZE: 128M
      # The quarantine defaults to a multiple of the ring delay. If it is that short, joining nodes drop each other.
      JVM_EXTRA_OPTS: >-
        -Dcassandra.skip_wait_for_gossip_to_settle=0 -Dcassandra.ring_delay_ms=1000
        -Dcassandra.gossip_quarantine_delay_ms=60000
    mem_limit: 1300m
    stop_grace_period: 30s
    healthcheck: # it listens for clients once it has joined
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/$$HOSTNAME/9042"]
      interval: 2s
      timeout: 5s
      retries: 150

  kafka:
    image: apache/kafka:4.4.0
    depends_on: *memory
    attach: false
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 3
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      KAFKA_HEAP_OPTS: -Xms256m -Xmx256m
    mem_limit: 700m
    stop_grace_period: 30s
    healthcheck:
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/$$HOSTNAME/9092"]
      interval: 2s
      timeout: 5s
      retries: 150

  demo:
    <<: *ours
    build:
      context: ..
      dockerfile: compose/Dockerfile
    pull_policy: build
    environment:
      TENURE_KAFKA: kafka # for the tenure command
    command: [--kafka, "kafka:9092", --cassandra, cassandra, --workers, ":7000", --page, ":${PAGE_PORT:-8080}"]
    depends_on:
      cassandra: {condition: service_healthy}
      kafka: {condition: service_healthy}
    ports: ["127.0.0.1:${PAGE_PORT:-8080}:${PAGE_PORT:-8080}"]

  worker-a:
    <<: *worker
    hostname: worker-a
    command: [--join, "demo:7000", --name, A]
  worker-b:
    <<: *worker
    hostname: worker-b
    command: [--join, "demo:7000", --name, B]
  worker-c:
    <<: *worker
    hostname: worker-c
    command: [--join, "demo:7000", --name, C]

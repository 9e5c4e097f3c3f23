# Three Cassandra nodes and three brokers, as an override of compose.yaml:
#
#   docker compose -f compose.yaml -f three.yaml up
services:
  enough-memory:
    environment:
      MEMORY_NEEDED: ${MEMORY_NEEDED:-3500}

  cassandra: # nodes that start together would choose the same token
    environment:
      CASSANDRA_SEEDS: &seeds cassandra,cassandra-2,cassandra-3
      JVM_OPTS: -Dcassandra.initial_token=-9223372036854775808
  cassandra-2:
    extends: {file: compose.yaml, service: cassandra}
    environment:
      CASSANDRA_SEEDS: *seeds
      JVM_OPTS: -Dcassandra.initial_token=-3074457345618258603
  cassandra-3:
    extends: {file: compose.yaml, service: cassandra}
    environment:
      CASSANDRA_SEEDS: *seeds
      JVM_OPTS: -Dcassandra.initial_token=3074457345618258602

  kafka:
    environment: &three
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093,2@kafka-2:9093,3@kafka-3:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 3
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 2
  kafka-2:
    extends: {file: compose.yaml, service: kafka}
    environment:
      <<: *three
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:9092
  kafka-3:
    extends: {file: compose.yaml, service: kafka}
    environment:
      <<: *three
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-3:9092

  demo:
    environment:
      TENURE_KAFKA: kafka,kafka-2,kafka-3
    command: [--kafka, "kafka:9092,kafka-2:9092,kafka-3:9092", --cassandra, "cassandra,cassandra-2,cassandra-3", --workers, ":7000", --page, ":${PAGE_PORT:-8080}"]
    depends_on:
      cassandra-2: {condition: service_healthy}
      cassandra-3: {condition: service_healthy}
      kafka-2: {condition: service_healthy}
      kafka-3: {condition: service_healthy}

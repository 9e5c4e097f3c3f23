# The image of ledger.yaml: a Python program and the tenure command.
# In this folder: docker build -f Dockerfile -t registry.example.com/ledger:1 ../python
FROM golang:1.26 AS build
RUN CGO_ENABLED=0 go install github.com/tenure-go/tenure/cmd/tenure@latest

FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends python3-cassandra && rm -rf /var/lib/apt/lists/*
COPY --from=build /go/bin/tenure /usr/local/bin/tenure
COPY cql_fence.py /opt/ledger/cql_fence.py
USER 65534:65534

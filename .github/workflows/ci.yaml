name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  core:
    uses: ./.github/workflows/run.yaml

  wide:
    uses: ./.github/workflows/run.yaml
    with:
      mode: wide

  # Branch protection can require this job. The names of the others change with their steps.
  tests:
    if: always()
    needs: [core, wide, vulnerabilities]
    runs-on: ubuntu-24.04
    steps:
      - if: contains(needs.*.result, 'failure') || contains(needs.*.result, 'cancelled')
        run: exit 1

  # Unlike the step of .ci/run, this job fails if the database is unreachable.
  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: golang:1.26-bookworm
    strategy:
      fail-fast: false
      matrix:
        module: [".", cassandra/gocqlv2, s3fence] # the modules that services import
    env:
      GOFLAGS: -buildvcs=false
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ./...
        working-directory: ${{ matrix.module }}

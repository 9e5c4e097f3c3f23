# Runs one mode of .ci/run, with a parallel job for each line of its list.
name: Run

on:
  workflow_call:
    inputs:
      mode:
        description: Empty for the core, "wide" or "full".
        type: string
        default: ""

permissions:
  contents: read

env:
  MODE: ${{ inputs.mode }}

defaults:
  run:
    shell: bash # Sets pipefail.

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
      - id: list
        run: |
          jobs=$(.ci/run ${MODE:+"$MODE"} list | jq -Rnc '[inputs]')
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  run:
    name: ${{ matrix.parts }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        parts: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.mode == 'full' && 120 || 60 }}
    # .ci/run installs Debian's packages as root. The tests create network namespaces and firewall rules, and orphan processes that
    # an init process must reap. The tests of containers need the runner's own Docker engine instead.
    container:
      image: ${{ !startsWith(matrix.parts, 'containers') && 'golang:1.26-bookworm' || '' }}
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests build the released commits.
          persist-credentials: false
      - if: startsWith(matrix.parts, 'containers')
        uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: mamba-org/setup-micromamba@v2 # .ci/run installs SeaweedFS and Kubernetes with it.
        with:
          init-shell: none
          generate-run-shell: false
      - env:
          PARTS: ${{ matrix.parts }}
        run: |
          as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo env "PATH=$PATH" "$@"; fi; }
          as_root git config --system --add safe.directory '*'
          read -ra arguments <<<"$MODE $PARTS"
          as_root .ci/run "${arguments[@]}"

name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"] # The tags of the nested modules start with their folders.
  workflow_dispatch: # Select the tag, if its push has started no run.

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true # The binaries get Go's security fixes.
          cache: false
      - run: .ci/release verify "$GITHUB_REF_NAME"
      # A new file in the clone would add "+dirty" to the version.
      - run: .ci/release notes "$GITHUB_REF_NAME" >"$RUNNER_TEMP/notes.md"
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: goreleaser/goreleaser-action@v6
        with:
          version: v2.11.2
          args: release --clean --release-notes ${{ runner.temp }}/notes.md
        env:
          GITHUB_TOKEN: ${{ github.token }}
          GORELEASER_CURRENT_TAG: ${{ github.ref_name }} # The commit has a tag for each module.
          BUILDX_NO_DEFAULT_ATTESTATIONS: "1" # "docker manifest" refuses an image that has attestations.

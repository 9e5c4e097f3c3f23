# The binaries and the image of the tenure command. CONTRIBUTING.md has the steps of a release.
version: 2
project_name: tenure
dist: bin/release

env:
  - IMAGE=ghcr.io/tenure-go/tenure

before:
  hooks: [.ci/licenses]

builds:
  - main: ./cmd/tenure
    env: [CGO_ENABLED=0, GOWORK=off]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=true] # Go records the tag, which "tenure version" prints.
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  # The name has no version, so that a link to the latest release stays valid.
  - name_template: "tenure_{{ .Os }}_{{ .Arch }}"
    # With fixed attributes, another build with the same Go version has the same checksums.
    builds_info: {owner: root, group: root}
    files:
      - src: bin/licenses
        dst: licenses
        info: {owner: root, group: root, mtime: "{{ .CommitDate }}"}

checksum:
  name_template: checksums.txt

dockers:
  - goarch: amd64
    image_templates: ["{{ .Env.IMAGE }}:{{ .Tag }}-amd64"]
    dockerfile: cmd/tenure/Dockerfile
    extra_files: [bin/licenses]
    build_flag_templates: [--platform=linux/amd64]
  - goarch: arm64
    image_templates: ["{{ .Env.IMAGE }}:{{ .Tag }}-arm64"]
    dockerfile: cmd/tenure/Dockerfile
    extra_files: [bin/licenses]
    build_flag_templates: [--platform=linux/arm64]

docker_manifests:
  - name_template: "{{ .Env.IMAGE }}:{{ .Tag }}"
    image_templates: ["{{ .Env.IMAGE }}:{{ .Tag }}-amd64", "{{ .Env.IMAGE }}:{{ .Tag }}-arm64"]

release:
  replace_existing_artifacts: true # A failed workflow can run again.

# Gives .ci/run what its first lines ask for, and calls it.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      stage:
        description: One stage, to run as in the long mode. Empty for a whole run of the plain mode.
        type: string
        default: ""

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}-${{ inputs.stage }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.stage && 360 || 180 }}
    container:
      # Debian 12. The compiler is pinned, because a newer clippy has new warnings.
      image: rust:1.95-bookworm
      # The tests need io_uring, mounts and new loop devices, and leave orphans to be reaped.
      options: --privileged --init
      volumes:
        - /dev:/dev
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The stage upgrade builds the last release.
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: "20"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the other tools
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends \
            openjdk-17-jdk-headless maven python3-dev python3-venv
        env:
          DEBIAN_FRONTEND: noninteractive
      # It keeps the built dependencies. A repository's caches share 10 GB, so only two are saved:
      # that of main's plain mode, and that of the long mode's release build.
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: ${{ inputs.stage && 'long' || 'plain' }}
          save-if: ${{ github.ref == 'refs/heads/main' && (!inputs.stage || inputs.stage == 'release') }}
          cache-directories: |
            ~/.cache/go-build
            ~/.cache/ringlane-clients
            ~/.cache/stock-kafka
            ~/.m2/repository
            ~/go/pkg/mod
      - run: .ci/run ${STAGE:+"$STAGE"}
        env:
          STAGE: ${{ inputs.stage }}
          CI_LONG: ${{ inputs.stage && '1' || '' }}

name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      targets:
        description: The make targets to run instead of those of "make ci".
        type: string
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm
      options: --privileged --init # tests create namespaces and cgroups, and leave orphans to reap
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: ${{ inputs.targets || 'check' }}
      - run: .ci/run
        env:
          CI_TARGETS: ${{ inputs.targets }}

  # The command also runs on these systems, and must make the same packages there as on Linux.
  client:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    env:
      CGO_ENABLED: '0'
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
      - run: go run ./cmd/rubato version
      - run: go test -skip TestAzureArgumentsStayText ./internal/artifact/... # that one runs a node's /bin/sh

  simulations:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make simulations

  vulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make vulncheck

name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  # Together, these run what "make ci" runs on one machine.
  check:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: lint, targets: lint}
          - {name: test, targets: test}
          - {name: integration, targets: integration}
          - {name: demo, targets: demo-short}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: golang:1.26-bookworm
      options: --privileged --init # tests create namespaces and cgroups, and leave orphans to reap
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.name }}
      - run: .ci/run
        env:
          CI_TARGETS: ${{ matrix.targets }} RACE=-race TEST_FLAGS=-shuffle=1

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
          go-version: '1.26'
      - run: go run ./cmd/rubato version
      - run: go test -skip TestAzureArgumentsStayText ./internal/artifact/... # that one runs a node's /bin/sh

  vulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make vulncheck

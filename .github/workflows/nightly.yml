name: Nightly
on:
  schedule:
    - cron: 17 2 * * *
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    name: ${{ matrix.name }}
    if: github.repository == 'rubato-faas/rubato' || github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        name: [ci-full, compat, vm-test, soak, chaos, experiments-short, vulncheck]
    runs-on: ubuntu-24.04
    timeout-minutes: 200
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
          cache: ${{ matrix.name }}
      - run: .ci/run
        env:
          CI_TARGETS: ${{ matrix.name }}
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.name }}
          path: |
            bin/chaos.md
            **/testdata/rapid/
          if-no-files-found: ignore

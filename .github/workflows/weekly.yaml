# Runs `make test-long` once a week. actionlint accepts this file, but it has never run on GitHub.
name: weekly
on:
  schedule:
    - cron: "23 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  test-long:
    strategy:
      fail-fast: false
      matrix:
        group: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      # The tests use the databases of this Debian. The lab makes namespaces.
      image: python:3.14-slim-bookworm
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends build-essential ca-certificates git openssh-client
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests run earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: git config --system --add safe.directory '*'
      # Each week has another sample of the sweeps, and a job that is run again has the same.
      - run: make test-long SEED=${{ github.run_number }} PYTEST_ARGS="--splits=${{ strategy.job-total }} --group=${{ matrix.group }}"

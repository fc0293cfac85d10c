# Runs every slice of `make test-long` once a week. actionlint accepts this file, but it has never run on GitHub.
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
  slices:
    runs-on: ubuntu-24.04
    outputs:
      numbers: ${{ steps.list.outputs.numbers }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: |
          numbers=$(python3 tests/support/slices.py)
          echo "numbers=$numbers" >>"$GITHUB_OUTPUT"

  test-long:
    needs: slices
    strategy:
      fail-fast: false
      matrix:
        slice: ${{ fromJSON(needs.slices.outputs.numbers) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # The tests use the databases of this Debian. The lab makes namespaces.
      image: debian:bookworm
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
      - run: make test-long SLICE=${{ matrix.slice }} SEED=${{ github.run_number }}

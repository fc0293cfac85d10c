# Runs .ci/run with all shards side by side. actionlint accepts this file, but it has never run on GitHub.
name: ci
on:
  push:
    branches: ["**"] # for a tag, release.yaml calls this workflow
  pull_request:
  workflow_call:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - id: list
        run: |
          names=$(python3 tests/support/costs.py | jq --compact-output '["always"] + .')
          echo "names=$names" >>"$GITHUB_OUTPUT"

  test:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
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
      - run: .ci/run ${{ matrix.part }}

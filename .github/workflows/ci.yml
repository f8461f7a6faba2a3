# All checks are in .ci/run, so that they run the same way on a developer's machine.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          # The semver check builds the last release from its commit.
          fetch-depth: 0
      # .ci/run needs these two to build and install the real servers.
      - uses: actions/setup-go@v5
        with:
          go-version-file: peers/apiserver/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run

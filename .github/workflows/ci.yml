# Every check on Linux is a step of .ci/run, so that it runs the same way on a developer's machine.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  # These two also run each part of `.ci/run --long`.
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  parts:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      # These runners cannot run the part `node`.
      - id: list
        run: |
          names=$(awk '/^[^#]/ && $1 != "node" { printf ", \"%s\"", $1 }' .ci/parts)
          echo "names=[\"\"$names]" >>"$GITHUB_OUTPUT"
  checks:
    needs: parts
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        # The empty name is the default run.
        part: >-
          ${{ fromJSON((github.event_name == 'schedule' || github.event_name == 'workflow_dispatch')
          && needs.parts.outputs.names || '[""]') }}
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The semver check builds the last release from its commit.
          fetch-depth: 0
      - run: rustup update stable
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      # .ci/run needs these two to build and install the real servers.
      - uses: actions/setup-go@v5
        with:
          go-version-file: checks/peers/apiserver/go.mod
          cache-dependency-path: checks/peers/*/go.sum
      - uses: mamba-org/setup-micromamba@v2
      - name: Cache the real servers and the tools
        uses: actions/cache@v4
        with:
          path: ~/.cache/informer-ci
          key: tools-${{ runner.os }}-${{ hashFiles('.ci/run', '.ci/parts', '.ci/lib/**', '.ci/steps/**', '.ci/semver', 'checks/peers/apiserver/**') }}
          # Each server and the semver checker has its version in its folder's name, so an older cache is safe.
          restore-keys: tools-${{ runner.os }}-
      - name: Cache the Rust dependencies
        uses: Swatinem/rust-cache@v2
        with:
          # The builds of a long run would push those of the default run out of the cache.
          save-if: ${{ github.event_name == 'push' }}
      - if: matrix.part == 'platforms'
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends wine wine64 gcc-mingw-w64-x86-64-win32
      # These runners have cgroup v2, so the steps for a real node are reported as skipped.
      - run: .ci/run ${PART:+--long "$PART"}
  other-systems:
    runs-on: ${{ matrix.system }}
    # These jobs have never run. Remove this line when they pass, and update "Platforms" in docs/runtimes.md.
    continue-on-error: true
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v4
      - run: rustup update stable
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --locked --no-fail-fast
        timeout-minutes: 70
      - name: Run the main examples
        if: ${{ !cancelled() }}
        timeout-minutes: 15
        run: |
          for example in recovery workqueue_controller workqueue_controller_tokio controller_threads controller_tokio exporter operator; do
            cargo run --example "$example"
          done

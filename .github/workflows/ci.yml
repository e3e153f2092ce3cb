# Linux on x86 runs all tests but the soaks. Linux on Arm and macOS run those that need only Rust.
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
  all-tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # The suites use Debian's packages, and need privileges for loop devices and network namespaces.
    container:
      image: rust:bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/test-tools
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/millstream-ci
            ~/.cache/peers
          key: ci-${{ hashFiles('rust-toolchain.toml', 'Cargo.toml', 'Cargo.lock', 'tests/peers/kafka/**') }}
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: ci-logs
          path: target/ci/*.log
          if-no-files-found: ignore

  rust-tests:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: make test

# Runs the tests that take too long for CI. Each soak has its own job, because together they exceed the limit of six hours.
name: Soaks

on:
  schedule:
    - cron: "41 2 * * 6"
  workflow_dispatch:
    inputs:
      names:
        description: Soaks to run, separated by spaces. The default is all.
        type: string

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: rust:bookworm
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/test-tools
      - name: List the soaks
        id: list
        env:
          NAMES: ${{ inputs.names }}
        run: |
          names=${NAMES:-$(cargo xtask soak | cut --delimiter ' ' --fields 1)}
          jq --null-input --raw-output --arg names "$names" '"names=\([$names | scan("[a-z0-9-]+")])"' >>"$GITHUB_OUTPUT"
      - run: make release
      - uses: actions/upload-artifact@v6
        with:
          name: binary
          path: target/release/millstream
          retention-days: 7

  soak:
    needs: build
    strategy:
      fail-fast: false
      # Leaves runners for CI.
      max-parallel: 8
      matrix:
        name: ${{ fromJSON(needs.build.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    # The soaks use Debian's packages, and need privileges for loop devices and network namespaces.
    container:
      image: rust:bookworm
      options: --privileged --init
    env:
      NAME: ${{ matrix.name }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The soak `cargo-install` clones this repository, and `upgrade` builds earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/test-tools
      - run: tests/setup --install packages soak
      - name: Install the tools for other platforms
        if: matrix.name == 'platforms'
        run: |
          rustup target add aarch64-apple-darwin aarch64-unknown-linux-gnu
          python3 -m pip install --target /opt/zig ziglang==0.17.1
          echo /opt/zig/ziglang >>"$GITHUB_PATH"
      - uses: actions/download-artifact@v7
        with:
          name: binary
          path: target/release
      - run: chmod +x target/release/millstream
      - run: cargo xtask plugins
      - run: cargo xtask soak "$NAME"

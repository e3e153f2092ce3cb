# Checks the libraries in the binary against the RustSec and npm advisories. It runs daily, because new advisories
# appear without any change here.
name: Advisories

on:
  schedule:
    - cron: "23 5 * * *"
  pull_request:
    paths: [Cargo.lock, plugins/Cargo.lock, web-ui/package-lock.json, .github/workflows/advisories.yml]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  crates:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo install --locked cargo-audit
      - run: cargo audit --file Cargo.lock
      - if: ${{ !cancelled() }}
        run: cargo audit --file plugins/Cargo.lock

  web-ui:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: npm audit --omit=dev --package-lock-only
        working-directory: web-ui

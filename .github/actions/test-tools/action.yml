name: Test tools
description: Installs the toolchains that the test suites need into a Debian 12 container with rustup.

runs:
  using: composite
  steps:
    # The clone belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: |
        apt-get update -qq
        apt-get install -qq --no-install-recommends jq maven openjdk-17-jdk-headless procps python3-pip python3-venv sudo zstd
      shell: bash
    - run: rustup toolchain install && rustup target add wasm32-unknown-unknown
      shell: bash
    - uses: actions/setup-node@v6
      with:
        node-version: 20
        package-manager-cache: false
    - uses: actions/setup-go@v6
      with:
        go-version: stable
        cache: false

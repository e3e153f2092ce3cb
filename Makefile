# Common commands. `cargo xtask` lists the other development tasks.
CARGO ?= cargo
CARGO_TARGET_DIR ?= target

# Arguments for `millstream demo`: make run ARGS='--data-dir DIR'.
ARGS ?=
# The suites to run: make suites TEST_SUITES="python node".
TEST_SUITES ?=

# MILLSTREAM=PATH selects an existing binary instead of building one.
BUILD := $(if $(MILLSTREAM),,build)
BINARY := $(or $(MILLSTREAM),$(CARGO_TARGET_DIR)/debug/millstream)

.PHONY: run cluster build release package plugins web-ui test test-all test-tools check fmt suites
.NOTPARALLEL:

# Start a node with the live demo. Without `exec`, a SIGTERM to make would end only the shell.
run: $(BUILD)
	exec "$(BINARY)" demo $(ARGS)

# Start three nodes on loopback, with the demo at three replicas.
cluster: $(BUILD)
	exec demo/cluster "$(BINARY)"

# The quick build. With a test among the targets, Cargo picks the library features that tests need, so `make test` reuses it.
build:
	$(CARGO) build --locked --workspace --bin millstream --test end_to_end

# The optimised build, for production and measurements.
release:
	$(CARGO) build --locked --release --package millstream

# Write the tar.gz, the .deb and the container file to dist/. Their binary takes two further builds.
package:
	$(if $(MILLSTREAM),,packaging/optimise.py)
	MILLSTREAM="$(or $(MILLSTREAM),$(CARGO_TARGET_DIR)/packaged/millstream)" packaging/build.py

plugins:
	$(CARGO) xtask plugins

# Rebuild web-ui/dist after a change to the UI. Needs Node. The result is committed and embedded in the binary.
web-ui:
	web-ui/build/run

# Run the tests that need only Rust.
test:
	$(CARGO) test --locked --workspace
	@echo 'These tests have passed. `make test-all` adds the ignored ones, the lints and the suites with real clients.'

# Run everything that CI runs.
test-all: test-tools test
	$(CARGO) xtask ci

# List the programs that test-all lacks, before any time goes into a build.
test-tools:
	@tests/setup packages root

# Run the format check, the lints and the tests that need only Rust.
check:
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --workspace --all-targets -- --deny warnings
	$(CARGO) test --locked --workspace --quiet

fmt:
	$(CARGO) fmt --all

# Run only the client suites.
suites: $(BUILD)
	MILLSTREAM="$(abspath $(BINARY))" tests/run $(TEST_SUITES)

# Common commands. `cargo xtask` lists the other development tasks.
CARGO ?= cargo
CARGO_TARGET_DIR ?= target

# Arguments for `millstream demo`: make run ARGS='--data-dir DIR'.
ARGS ?=
# The suites to run: make suites TEST_SUITES="python node".
TEST_SUITES ?=

# MILLSTREAM=PATH selects an existing binary instead of building one.
BUILD := $(if $(MILLSTREAM),,release)
BINARY := $(or $(MILLSTREAM),$(CARGO_TARGET_DIR)/release/millstream)

.PHONY: run cluster release package plugins web-ui test check fmt suites

# Start a node with the live demo.
run: $(BUILD)
	"$(BINARY)" demo $(ARGS)

# Start three nodes on loopback, with the demo at three replicas.
cluster: $(BUILD)
	demo/cluster "$(BINARY)"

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

# Run everything that CI runs.
test:
	$(CARGO) xtask ci

# Run the format check, the lints and the unit tests.
check:
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets -- --deny warnings
	$(CARGO) test --workspace --quiet

fmt:
	$(CARGO) fmt --all

# Run only the client suites.
suites: $(BUILD)
	tests/run $(TEST_SUITES)

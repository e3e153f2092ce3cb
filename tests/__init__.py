"""The tests that need more than Rust. `tests/python` runs them, and README.md describes them."""

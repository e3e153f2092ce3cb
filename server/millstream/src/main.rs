//! The binary. Everything but its allocator is in the library.

/// Chosen by measurement: see "Allocator" in `docs/benchmarks.md`. macOS uses its own allocator.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> std::process::ExitCode {
    millstream::main()
}

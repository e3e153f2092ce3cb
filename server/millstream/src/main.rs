//! The binary. Everything but its allocator is in the library.

// macOS uses its own allocator.
#[cfg(target_os = "linux")]
mod allocator;

fn main() -> std::process::ExitCode {
    millstream::main()
}

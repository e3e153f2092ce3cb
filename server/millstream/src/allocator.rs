//! The global allocator and its options. See "Allocator" in `docs/benchmarks.md`.

#![allow(unsafe_code, reason = "jemalloc finds its options by the name of a symbol")]

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// One arena for each core, not four. An arena keeps freed memory for some seconds, and only its own threads reuse it. After a
/// burst of reads on the blocking pool, each arena would hold its own set of buffers, beyond the memory budget.
// SAFETY: jemalloc declares this weak symbol as `const char *`, and only reads the text, which ends with a zero byte.
#[unsafe(export_name = "_rjem_malloc_conf")]
static OPTIONS: &[u8; 16] = b"narenas_ratio:1\0";

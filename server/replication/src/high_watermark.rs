//! The high watermark: the offset up to which all in-sync replicas have the log. No election can discard records below
//! it.
//!
//! ```text
//!   log start        high watermark        synced        log end
//!   ├── readable ───────┤                    │              │
//!                       └─ the minimum over all in-sync replicas of
//!                          `fsync`: the synced offset, `replicated`: the log end offset
//! ```
//! It stands still while fewer than `min.insync.replicas` replicas are in sync (KIP-966). It decreases only when an
//! unclean election has discarded committed records.

use model::Offset;
use storage::Durability;

/// Returns this replica's contribution to the high watermark. `fsync` counts records after fdatasync, so acknowledged
/// records survive a power failure. `replicated` counts records in the page cache, as Kafka does, so they survive a
/// process crash.
pub(crate) fn counted(durability: Durability, synced: Offset, log_end: Offset) -> Offset {
    match durability {
        Durability::Fsync => synced,
        Durability::Replicated => log_end,
    }
}

//! Scripted tests that drive a shard with requests, clock ticks, commits and failures.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod consumers;
mod describe;
mod golden;
mod heartbeat;
mod join;
mod leave;
mod offsets;
mod random;
mod replay;
mod retention;
mod static_members;
mod sync;
mod waits_for_commit;
mod world;

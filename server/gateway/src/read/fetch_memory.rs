//! Charges single fetches to the memory budget, as a tail charges its chunks.
//!
//! The size of the records is known only once they are decompressed. Without room they are dropped, and fetched again when there is
//! some. One reader at a time may exceed the budget, so the largest batch gets through.

use client::Fetched;
use client::fetcher::{GRANTED_DECODED_BYTES_MAX, record_bytes};
use memory::{Charge, Overdraft, Purpose};

use crate::response_memory;

/// Drop it before the next fetch, which may wait for the same memory.
pub struct FetchMemory {
    charge: Charge,
    overdraft: Option<Overdraft>,
}

/// Calls `fetch` once or twice. If there are many records, it also waits for room for a response.
pub async fn within_budget<F>(fetch: impl Fn() -> F) -> Result<(Fetched, FetchMemory), client::Error>
where
    F: Future<Output = Result<Fetched, client::Error>>,
{
    let mut memory = FetchMemory {
        charge: Purpose::HttpReads.account().charge(0),
        overdraft: None,
    };
    let mut fetched = fetch().await?;
    let first_bytes = size_bytes(&fetched);
    if first_bytes <= GRANTED_DECODED_BYTES_MAX {
        memory.charge.set(first_bytes);
        return Ok((fetched, memory));
    }

    if memory.charge.try_set(first_bytes).is_err() {
        drop(fetched);
        memory.overdraft = memory.charge.await_set_or_overdraw(first_bytes).await;
        fetched = fetch().await?;
        memory.charge.set(size_bytes(&fetched));
    }

    response_memory::await_room(first_bytes).await;
    Ok((fetched, memory))
}

fn size_bytes(fetched: &Fetched) -> usize {
    fetched.records.iter().map(record_bytes).sum()
}

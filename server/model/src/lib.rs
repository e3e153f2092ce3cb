//! Basic types: ids, offsets, epochs, times, error codes, faults and record batches.
//!
//! All other crates use these types. Protocol sentinels such as `-1` become `Option`s at the protocol boundary, so
//! these types always hold valid values. The crate is deterministic and uses no clock, disk or socket.

mod arrivals;
pub mod causes;
pub mod checksum;
mod coordinator_partition;
pub mod epoch;
pub mod error_code;
pub mod fault;
pub mod ids;
mod key_hash;
mod number;
pub mod offset;
pub mod record_batch;
pub mod rfc3339;
mod secret;
pub mod spelling;
pub mod time;

pub use arrivals::{Arrival, Arrivals};
pub use coordinator_partition::coordinator_partition;
pub use epoch::{ControllerEpoch, LeaderEpoch, ProducerEpoch};
pub use error_code::ErrorCode;
pub use fault::{Fault, FaultCode, Impact};
pub use ids::{
    BrokerId, DirectoryId, GroupId, PartitionIndex, ProducerId, TopicId, TopicName, TopicNameError, TopicPartition,
    Uuid,
};
pub use key_hash::{murmur2, partition_for_key};
pub use offset::{Offset, Sequence};
pub use secret::Secret;
pub use time::{Monotonic, Timestamp};

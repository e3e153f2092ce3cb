//! Gives each chosen key a partition of its own, so that a busy key delays no other. All other keys share the rest.

use millstream_sdk::{Descriptor, Partitioner, Plugin, Row, Topic, host, partitioner};

struct DedicatedKeys {
    keys: Vec<String>,
}

impl Plugin for DedicatedKeys {
    fn describe() -> Descriptor {
        let doc = "Gives each chosen key a partition of its own. Other keys share the rest.";
        Descriptor::new("dedicated-keys", "0.1.0", doc).required(
            "keys",
            "Comma-separated keys. The first gets partition 0, the next 1, and so on.",
        )
    }

    fn start() -> Result<Self, String> {
        let keys = host::config("keys").ok_or("the setting keys is missing")?;
        let keys = keys.split(',').map(str::trim).filter(|key| !key.is_empty());

        Ok(DedicatedKeys {
            keys: keys.map(str::to_owned).collect(),
        })
    }
}

impl Partitioner for DedicatedKeys {
    fn partition(&mut self, topic: &Topic, row: &Row<'_>) -> Option<u32> {
        let dedicated = self.keys.len() as u32;
        // A panic refuses the record with this message.
        assert!(
            topic.partitions > dedicated,
            "the topic needs more partitions than there are dedicated keys"
        );

        let key = row.key().unwrap_or_default();
        match self.keys.iter().position(|chosen| chosen.as_bytes() == key) {
            Some(index) => Some(index as u32),
            None => Some(dedicated + crc32(key) % (topic.partitions - dedicated)),
        }
    }
}

/// The CRC-32 of IEEE 802.3, as zlib computes it.
fn crc32(bytes: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0xedb8_8320;

    let mut crc = u32::MAX;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = (crc >> 1) ^ ((crc & 1) * POLYNOMIAL);
        }
    }
    !crc
}

partitioner!(DedicatedKeys);

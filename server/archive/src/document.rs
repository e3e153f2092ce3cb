//! The format of the archive's own objects: one line of JSON, and one line with the format version and a checksum.
//!
//! ```text
//! {"cluster_id":"…","founding":"…"}
//! format=1 crc32c=1846012737
//! ```
//! Readers skip fields that they do not know, so only a change that they must not skip raises the version.

use bytes::Bytes;
use model::checksum::crc32c;
use serde::Serialize;
use serde::de::DeserializeOwned;

const FORMAT_VERSION: u32 = 1;

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DocumentError {
    #[error("it is corrupt")]
    Corrupt,
    #[error("it has format version {0}, which needs a later release")]
    Newer(u32),
}

pub(crate) fn encode(document: &impl Serialize) -> Bytes {
    let mut bytes = serde_json::to_vec(document).expect("the documents have only text keys");
    bytes.extend_from_slice(format!("\nformat={FORMAT_VERSION}").as_bytes());

    let checksum = crc32c(&bytes);
    bytes.extend_from_slice(format!(" crc32c={checksum}\n").as_bytes());
    bytes.into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DocumentError> {
    let parts = || {
        let (checked, checksum) = str::from_utf8(bytes).ok()?.rsplit_once(" crc32c=")?;
        let (json, version) = checked.rsplit_once("\nformat=")?;
        let is_sound = checksum == format!("{}\n", crc32c(checked.as_bytes()));
        is_sound.then_some((json, version.parse().ok()?))
    };

    match parts().ok_or(DocumentError::Corrupt)? {
        (json, FORMAT_VERSION) => serde_json::from_str(json).map_err(|_| DocumentError::Corrupt),
        (_, version) => Err(DocumentError::Newer(version)),
    }
}

/// Stores the types of `model` as the JSON values that they stand for.
pub(crate) mod plain {
    use model::{BrokerId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName, Uuid};
    use serde::de::{DeserializeOwned, Error};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) trait Plain: Sized {
        type Value: Serialize + DeserializeOwned;

        fn to_value(&self) -> Self::Value;

        fn from_value(value: Self::Value) -> Option<Self>;
    }

    pub(crate) fn serialize<S: Serializer>(field: &impl Plain, serializer: S) -> Result<S::Ok, S::Error> {
        field.to_value().serialize(serializer)
    }

    pub(crate) fn deserialize<'de, T: Plain, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        T::from_value(T::Value::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("invalid value"))
    }

    macro_rules! plain {
        ($name:ty, $value:ty, $to:expr, $from:expr) => {
            impl Plain for $name {
                type Value = $value;

                fn to_value(&self) -> $value {
                    $to(self.to_owned())
                }

                fn from_value(value: $value) -> Option<Self> {
                    $from(value)
                }
            }
        };
    }

    plain!(Offset, i64, Offset::get, Offset::from_wire);
    plain!(Timestamp, i64, Timestamp::millis, Timestamp::from_wire);
    plain!(BrokerId, i32, BrokerId::get, BrokerId::from_wire);
    plain!(LeaderEpoch, i32, LeaderEpoch::get, LeaderEpoch::from_wire);
    plain!(PartitionIndex, i32, PartitionIndex::get, PartitionIndex::from_wire);
    plain!(Uuid, String, |id: Uuid| id.to_string(), |text: String| text
        .parse()
        .ok());
    plain!(TopicName, String, |name: TopicName| name.to_string(), |text: String| {
        TopicName::new(&text).ok()
    });
}

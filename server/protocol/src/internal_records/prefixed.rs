//! Messages with an int16 prefix. The prefix is the type in coordinator keys, and the version in values, control
//! records and producer snapshots.

use bytes::Bytes;

use crate::{DecodeError, EncodeError, Message, Reader, Writer};

/// Encodes a message with an int16 version prefix.
pub fn encode_versioned<M: Message>(message: &M, version: i16) -> Result<Bytes, EncodeError> {
    let mut writer = Writer::new();
    writer.i16(version);
    message.encode(&mut writer, version)?;
    Ok(writer.into_bytes())
}

/// Decodes a message and its version prefix. Trailing bytes are an error.
pub fn decode_versioned<M: Message>(bytes: Bytes) -> Result<(M, i16), DecodeError> {
    let mut reader = Reader::new(bytes);
    let version = reader.i16(M::NAME)?;
    let message = M::decode(&mut reader, version)?;
    reader.finish(M::NAME)?;
    Ok((message, version))
}

/// Implements prefixed encoding and decoding for a coordinator's generated `Key` and `Value`.
macro_rules! coordinator_records {
    () => {
        /// Keys have one version only.
        const KEY_VERSION: i16 = 0;

        impl Key {
            /// The record's key: an int16 with its type, and the message.
            pub fn to_bytes(&self) -> Result<bytes::Bytes, $crate::EncodeError> {
                let mut writer = $crate::Writer::new();
                writer.i16(self.record_type());
                self.encode(&mut writer, KEY_VERSION)?;
                Ok(writer.into_bytes())
            }

            /// Decodes a key. The error for an unknown type includes the type, so that callers can skip newer records.
            pub fn from_bytes(bytes: bytes::Bytes) -> Result<Key, $crate::DecodeError> {
                let mut reader = $crate::Reader::new(bytes);
                let record_type = reader.i16("Key")?;
                let key = Key::decode(record_type, KEY_VERSION, &mut reader)?;
                reader.finish(key.name())?;
                Ok(key)
            }
        }

        impl Value {
            /// The record's value: an int16 with its version, and the message.
            pub fn to_bytes(&self, version: i16) -> Result<bytes::Bytes, $crate::EncodeError> {
                let mut writer = $crate::Writer::new();
                writer.i16(version);
                self.encode(&mut writer, version)?;
                Ok(writer.into_bytes())
            }

            /// The value of a record whose key has `record_type`, and its version.
            pub fn from_bytes(record_type: i16, bytes: bytes::Bytes) -> Result<(Value, i16), $crate::DecodeError> {
                let mut reader = $crate::Reader::new(bytes);
                let version = reader.i16("Value")?;
                let value = Value::decode(record_type, version, &mut reader)?;
                reader.finish(value.name())?;
                Ok((value, version))
            }
        }
    };
}

pub(super) use coordinator_records;

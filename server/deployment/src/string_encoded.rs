//! Serializes names, ids and settings as JSON strings, for use with `#[serde(with = …)]`.

use model::{TopicId, TopicName};
use plugin::host::Digest;
use serde::{Deserialize, Deserializer, Serializer};

/// A value that is serialized as a string.
pub(crate) trait StringEncoded: Sized {
    fn word(&self) -> String;
    fn read(text: &str) -> Result<Self, String>;
}

impl StringEncoded for Digest {
    fn word(&self) -> String {
        self.to_string()
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse()
            .map_err(|error: plugin::host::DigestError| error.to_string())
    }
}

impl StringEncoded for TopicName {
    fn word(&self) -> String {
        self.as_str().to_owned()
    }

    fn read(text: &str) -> Result<Self, String> {
        TopicName::new(text).map_err(|error| error.to_string())
    }
}

impl StringEncoded for TopicId {
    fn word(&self) -> String {
        self.to_string()
    }

    fn read(text: &str) -> Result<Self, String> {
        text.parse().map_err(|error: model::ids::UuidError| error.to_string())
    }
}

pub(crate) mod texts {
    use super::{Deserialize, Deserializer, Serializer, StringEncoded};

    pub(crate) fn serialize<S: Serializer, T: StringEncoded>(values: &[T], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(values.iter().map(T::word))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: StringEncoded>(
        deserializer: D,
    ) -> Result<Vec<T>, D::Error> {
        let read = |text: &String| T::read(text).map_err(serde::de::Error::custom);
        Vec::<String>::deserialize(deserializer)?.iter().map(read).collect()
    }
}

pub(crate) mod text {
    use super::{Deserialize, Deserializer, Serializer, StringEncoded};

    pub(crate) fn serialize<S: Serializer, T: StringEncoded>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&value.word())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: StringEncoded>(deserializer: D) -> Result<T, D::Error> {
        let text = String::deserialize(deserializer)?;
        T::read(&text).map_err(serde::de::Error::custom)
    }
}

pub(crate) mod optional_text {
    use super::{Deserialize, Deserializer, Serializer, StringEncoded};

    pub(crate) fn serialize<S: Serializer, T: StringEncoded>(
        value: &Option<T>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match value {
            Some(value) => serializer.serialize_some(&value.word()),
            None => serializer.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: StringEncoded>(
        deserializer: D,
    ) -> Result<Option<T>, D::Error> {
        let text = Option::<String>::deserialize(deserializer)?;
        let value = text.as_deref().map(T::read).transpose();
        value.map_err(serde::de::Error::custom)
    }
}

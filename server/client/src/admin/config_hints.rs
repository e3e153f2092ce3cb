//! What a form needs to know about a topic's configuration key, beyond what DescribeConfigs has fields for.
//!
//! A broker adds each hint to its entry as a tagged field of text if the request has [`ConfigHints::TAG`]. Apache Kafka
//! ignores the tag.

use protocol::UnknownTaggedFields;

/// The default and the valid values of a key, and whether it has an effect. Empty if the broker does not tell.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ConfigHints {
    /// The value without the topic's override, in the key's own unit.
    pub default: Option<String>,
    /// Separated by commas.
    pub allowed_values: Option<String>,
    pub minimum: Option<String>,
    pub maximum: Option<String>,
    pub in_effect: Option<bool>,
}

impl ConfigHints {
    /// The tag of the request and of the first hint. The other hints have the following tags.
    pub const TAG: u32 = 0x4d53;

    pub fn write(self, fields: &mut UnknownTaggedFields) {
        let in_effect = self.in_effect.map(|it| it.to_string());
        for (tag, hint) in (Self::TAG..).zip([self.default, self.allowed_values, self.minimum, self.maximum, in_effect])
        {
            if let Some(hint) = hint {
                fields.push(tag, hint.into());
            }
        }
    }

    pub(super) fn read(fields: &UnknownTaggedFields) -> Self {
        let [default, allowed_values, minimum, maximum, in_effect] =
            [0, 1, 2, 3, 4].map(|index| String::from_utf8(fields.get(Self::TAG + index)?.to_vec()).ok());
        ConfigHints {
            default,
            allowed_values,
            minimum,
            maximum,
            in_effect: in_effect.and_then(|text| text.parse().ok()),
        }
    }
}

//! The rules for a well-formed ApiVersions request, which brokers and controllers share.

use crate::messages::api_versions_request::ApiVersionsRequest;

const FIRST_WITH_SOFTWARE_NAME: i16 = 3;
const SOFTWARE_NAME_LENGTH_MAX: usize = 255;

impl ApiVersionsRequest {
    /// Whether the client software is named properly (KIP-511), and cluster id and node id are either both set or both
    /// unset (KIP-1242).
    #[must_use]
    pub fn is_valid(&self, version: i16) -> bool {
        let is_named = is_software_name(&self.client_software_name) && is_software_name(&self.client_software_version);
        (is_named || version < FIRST_WITH_SOFTWARE_NAME) && self.cluster_id.is_some() == (self.node_id != -1)
    }
}

/// What KIP-511 allows: letters, digits, `-` and `.`, with a letter or digit at both ends.
fn is_software_name(text: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'.';
    let edge = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    edge(bytes.first())
        && edge(bytes.last())
        && bytes.len() <= SOFTWARE_NAME_LENGTH_MAX
        && bytes.iter().all(|byte| inner(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_names_follow_kip_511() {
        for good in ["librdkafka", "2.12.1", "a", "kafka-python"] {
            assert!(is_software_name(good), "{good}");
        }
        for bad in ["", "-x", "x-", "a b", "a/b", "ä"] {
            assert!(!is_software_name(bad), "{bad}");
        }
    }
}

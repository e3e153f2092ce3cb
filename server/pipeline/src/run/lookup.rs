//! Finds the row of a key in the table of a `lookup` step.

use std::sync::Arc;

use bytes::Bytes;
use deployment::stage::{LookupTable, RowFormat};
use model::TopicName;
use plugin::schemas::Decoder;

use super::Resources;
use super::rows::lookup_key;

pub(super) struct Lookup {
    table: Arc<dyn LookupTable>,
    values: Option<Arc<dyn Decoder>>,
    keys: Option<Arc<dyn Decoder>>,
}

impl Lookup {
    pub(super) fn new(
        topic: &TopicName,
        format: Option<RowFormat>,
        resources: &mut dyn Resources,
    ) -> Result<Self, String> {
        let values = resources.decoder(topic);
        Ok(Lookup {
            table: resources.table(topic, format)?,
            keys: values.as_ref().and_then(|values| values.of_keys()),
            values,
        })
    }

    /// The row as JSON. It fails with the reason why the key's record cannot be read.
    pub(super) fn find(&self, key: &[u8]) -> Result<Option<Bytes>, String> {
        let mut found = self.table.get(key)?;
        if found.is_none()
            && self.table.has_decoded_keys()
            && let Some(decoded) = self.decoded_key(key)
        {
            found = self.table.get(&decoded)?;
        }

        let mut json = Vec::new();
        if let (Some(value @ [0 | 1, ..]), Some(decoder)) = (found.as_deref(), &self.values)
            && let Some(decoded) = decoder.begin(None)(value, None, &mut json)
        {
            decoded?;
            return Ok(Some(json.into()));
        }
        Ok(found)
    }

    /// The table's form of a key that is an object, or that has a schema itself.
    fn decoded_key(&self, key: &[u8]) -> Option<Vec<u8>> {
        if key.starts_with(b"{") {
            return lookup_key(key);
        }

        let mut json = Vec::new();
        self.keys.as_ref()?.begin(None)(key, None, &mut json)?.ok()?;
        lookup_key(&json)
    }
}

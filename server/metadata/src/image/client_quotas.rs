//! Client quotas by entity (KIP-546).

use std::collections::BTreeMap;

use protocol::Text;
use protocol::internal_records::metadata::ClientQuotaRecord;
use security::quotas::{CLIENT_ID, IP, Name, QuotaKind, QuotaTable, USER};

/// Entity types and names, as `user` and `alice`; `None` is the type's default.
pub type QuotaEntity = BTreeMap<Text, Option<Text>>;

/// Quotas by entity and key; an entity without quotas is absent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientQuotasImage {
    quotas: BTreeMap<QuotaEntity, BTreeMap<Text, f64>>,
}

impl ClientQuotasImage {
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, &BTreeMap<Text, f64>)> {
        self.quotas.iter()
    }

    #[must_use]
    pub fn get(&self, entity: &QuotaEntity, key: &Text) -> Option<f64> {
        self.quotas.get(entity)?.get(key).copied()
    }

    #[must_use]
    pub fn table(&self) -> QuotaTable {
        let mut table = QuotaTable::default();
        for (entity, values) in &self.quotas {
            let name = |entity_type: &str| match entity.get(&Text::from(entity_type)) {
                Some(name) => name.as_deref().map_or(Name::Default, Name::Exact),
                None => Name::Absent,
            };
            for (kind, rate) in values
                .iter()
                .filter_map(|(key, rate)| Some((QuotaKind::from_key(key)?, *rate)))
            {
                let first = if kind == QuotaKind::Connections { IP } else { USER };
                table.insert(kind, name(first), name(CLIENT_ID), rate);
            }
        }
        table
    }

    pub(super) fn set(&mut self, record: &ClientQuotaRecord) {
        let entity = entity(record);
        if !record.remove {
            let quotas = self.quotas.entry(entity).or_default();
            quotas.insert(record.key.clone(), record.value);
        } else if let Some(quotas) = self.quotas.get_mut(&entity) {
            quotas.remove(&record.key);
            if quotas.is_empty() {
                self.quotas.remove(&entity);
            }
        }
    }
}

pub(crate) fn entity(record: &ClientQuotaRecord) -> QuotaEntity {
    let parts = record.entity.iter();
    parts
        .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
        .collect()
}

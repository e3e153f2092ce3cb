//! AlterClientQuotas (KIP-546). An entity gets all of its changes or none.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::ErrorCode;
use protocol::Text;
use protocol::internal_records::metadata::{ClientQuotaRecord, MetadataRecord, client_quota_record};
use protocol::messages::alter_client_quotas_request::{AlterClientQuotasRequest, EntryData, OpData};
use protocol::messages::alter_client_quotas_response::{self as response, AlterClientQuotasResponse};
use security::quotas::{CLIENT_ID, IP, QuotaKind, USER};

use super::{Controller, Outcome, Refusal, check_batch};
use crate::image::QuotaEntity;

impl Controller {
    /// # Errors
    /// If the request makes too many changes.
    pub fn alter_client_quotas(
        &self,
        request: &AlterClientQuotasRequest,
    ) -> Result<Outcome<AlterClientQuotasResponse>, Refusal> {
        let mut by_entity = BTreeMap::new();
        for entry in &request.entries {
            let parts = entry.entity.iter();
            let entity: QuotaEntity = parts
                .map(|it| (it.entity_type.clone(), it.entity_name.clone()))
                .collect();
            let change = match by_entity.contains_key(&entity) {
                true => Err("The request names this entity twice".to_owned()),
                false => self.quota_records(&entity, entry),
            };
            by_entity.insert(entity, change);
        }
        let mut outcome = Outcome::of(AlterClientQuotasResponse::default());
        for (entity, change) in by_entity {
            let problem = change.map(|records| outcome.records.extend(records)).err();
            let parts = entity
                .into_iter()
                .map(|(entity_type, entity_name)| response::EntityData {
                    entity_type,
                    entity_name,
                    ..Default::default()
                });
            outcome.response.entries.push(response::EntryData {
                error_code: problem
                    .as_ref()
                    .map_or(ErrorCode::None, |_| ErrorCode::InvalidRequest)
                    .code(),
                error_message: problem.map(Text::from),
                entity: parts.collect(),
                ..Default::default()
            });
        }
        check_batch(&outcome.records)?;
        if request.validate_only {
            outcome.records.clear();
        }
        Ok(outcome)
    }

    fn quota_records(&self, entity: &QuotaEntity, entry: &EntryData) -> Result<Vec<MetadataRecord>, String> {
        if entity.len() != entry.entity.len() {
            return Err("The entity has a type twice".to_owned());
        }
        let (mut keys, mut records) = (BTreeSet::new(), Vec::new());
        let stored = |op: &OpData| self.image().client_quotas.get(entity, &op.key);
        check_entity(entity, entry.ops.iter().all(|it| it.remove))?;
        for op in &entry.ops {
            if !keys.insert(&op.key) {
                return Err(format!("Duplicate quota key {}", op.key));
            }
            if !op.remove {
                check_value(op, entity.contains_key(&Text::from(IP)))?;
            }
            if stored(op) != (!op.remove).then_some(op.value) {
                let parts = entity
                    .iter()
                    .map(|(entity_type, name)| client_quota_record::EntityData {
                        entity_type: entity_type.clone(),
                        entity_name: name.clone(),
                        ..Default::default()
                    });
                records.push(MetadataRecord::from(ClientQuotaRecord {
                    entity: parts.collect(),
                    key: op.key.clone(),
                    value: if op.remove { 0.0 } else { op.value },
                    remove: op.remove,
                    ..Default::default()
                }));
            }
        }
        Ok(records)
    }
}

/// Kafka also takes a host name for an address. Such a quota from an import can still be removed.
fn check_entity(entity: &QuotaEntity, only_removes: bool) -> Result<(), String> {
    if entity.is_empty() {
        return Err("Invalid empty client quota entity".to_owned());
    }
    entity
        .iter()
        .try_for_each(|(kind, name)| match (&**kind, name.as_deref()) {
            (USER | CLIENT_ID | IP, Some("")) => Err(format!("Empty {kind} not supported")),
            (USER | CLIENT_ID, _) => Ok(()),
            (IP, _) if entity.len() > 1 => {
                Err("An IP address cannot be combined with a user or a client id".to_owned())
            }
            (IP, Some(name)) if !only_removes && name.parse::<IpAddr>().is_err() => {
                Err(format!("{name} is not an IP address"))
            }
            (IP, _) => Ok(()),
            _ => Err(format!("Unhandled client quota entity type: {kind}")),
        })
}

fn check_value(OpData { key, value, .. }: &OpData, is_address: bool) -> Result<(), String> {
    let kind = QuotaKind::from_key(key).filter(|it| (*it == QuotaKind::Connections) == is_address);
    let whole_max = match kind.ok_or_else(|| format!("Invalid configuration key {key}"))? {
        QuotaKind::ProducedBytes | QuotaKind::FetchedBytes => Some(i64::MAX as f64),
        QuotaKind::Connections => Some(f64::from(i32::MAX)),
        QuotaKind::RequestTime | QuotaKind::Mutations => None,
    };
    match whole_max {
        _ if !value.is_finite() || *value <= 0.0 => Err(format!("Quota {key} must be greater than 0")),
        Some(max) if *value > max => Err(format!("Proposed value for {key} is too large")),
        Some(_) if value.fract() != 0.0 => Err(format!("{key} cannot be a fractional value.")),
        _ => Ok(()),
    }
}

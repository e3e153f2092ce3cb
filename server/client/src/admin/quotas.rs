//! Admin operations on client quotas.

use std::collections::BTreeMap;

use protocol::messages::alter_client_quotas_request::{AlterClientQuotasRequest, EntityData, EntryData, OpData};
use protocol::messages::describe_client_quotas_request::DescribeClientQuotasRequest;
use security::quotas::{CLIENT_ID, IP, USER};

use super::answer_of;
use crate::{CallContext, Client, Error, Target};

/// Entity types and names, such as `user` and `ada`. `None` is the type's default.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// How the default of an entity type is written.
const DEFAULT: &str = "*";
const ENTITY_TYPES: [&str; 3] = [USER, CLIENT_ID, IP];

/// The entity of a user, a client id and an IP address, as people write them.
#[must_use]
pub fn quota_entity([user, client_id, ip]: [Option<String>; 3]) -> QuotaEntity {
    let user = user.map(|it| it.strip_prefix("User:").unwrap_or(&it).to_owned());
    let parts = ENTITY_TYPES.into_iter().zip([user, client_id, ip]);
    let named = parts.filter_map(|(kind, name)| Some((kind.to_owned(), Some(name?).filter(|it| it != DEFAULT))));
    named.collect()
}

/// The reverse of [`quota_entity`].
#[must_use]
pub fn quota_names(entity: &QuotaEntity) -> [Option<&str>; 3] {
    ENTITY_TYPES.map(|kind| entity.get(kind).map(|it| it.as_deref().unwrap_or(DEFAULT)))
}

impl Client {
    /// The values by entity and key.
    ///
    /// # Errors
    /// An error from the broker or from [`Client::call`].
    pub async fn list_quotas(
        &self,
        context: &CallContext,
    ) -> Result<BTreeMap<QuotaEntity, BTreeMap<String, f64>>, Error> {
        let request = DescribeClientQuotasRequest::default();
        self.administer(context, Target::AnyBroker, request, |response| {
            let response = answer_of!(response, DescribeClientQuotas);
            Error::check(response.error_code, response.error_message.as_deref(), || {
                "listing quotas".to_owned()
            })?;
            let entries = response.entries.iter().flatten().map(|entry| {
                let parts = entry.entity.iter();
                let entity = parts.map(|it| (it.entity_type.to_string(), it.entity_name.as_deref().map(str::to_owned)));
                let values = entry.values.iter().map(|it| (it.key.to_string(), it.value));
                (entity.collect(), values.collect())
            });
            Ok(entries.collect())
        })
        .await
    }

    /// Sets an entity's quotas, and removes those without a value.
    ///
    /// # Errors
    /// An error from the controller or from [`Client::call`].
    pub async fn alter_quotas(
        &self,
        context: &CallContext,
        entity: &QuotaEntity,
        values: &[(String, Option<f64>)],
    ) -> Result<(), Error> {
        let parts = entity.iter().map(|(entity_type, name)| EntityData {
            entity_type: entity_type.as_str().into(),
            entity_name: name.as_deref().map(Into::into),
            ..Default::default()
        });
        let ops = values.iter().map(|(key, value)| OpData {
            key: key.as_str().into(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
            ..Default::default()
        });
        let request = AlterClientQuotasRequest {
            entries: vec![EntryData {
                entity: parts.collect(),
                ops: ops.collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        self.administer(context, Target::Controller, request, |response| {
            let response = answer_of!(response, AlterClientQuotas);
            response.entries.iter().try_for_each(|row| {
                Error::check(row.error_code, row.error_message.as_deref(), || {
                    "changing quotas".to_owned()
                })
            })
        })
        .await
    }
}

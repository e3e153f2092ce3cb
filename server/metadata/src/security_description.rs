//! DescribeAcls 1–3, DescribeUserScramCredentials 0 and DescribeClientQuotas 0–1, which brokers and controllers answer from their image.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use model::ErrorCode;
use protocol::messages::describe_acls_request::DescribeAclsRequest;
use protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource, DescribeAclsResponse};
use protocol::messages::describe_client_quotas_request::DescribeClientQuotasRequest;
use protocol::messages::describe_client_quotas_response::{
    DescribeClientQuotasResponse, EntityData, EntryData, ValueData,
};
use protocol::messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResponse, DescribeUserScramCredentialsResult,
};
use protocol::{ApiKey, Request, Response, Text};
use security::acl::Filter;

use crate::image::{Image, QuotaEntity};

pub const VERSIONS: [(ApiKey, RangeInclusive<i16>); 3] = [
    (ApiKey::DescribeAcls, 1..=3),
    (ApiKey::DescribeClientQuotas, 0..=1),
    (ApiKey::DescribeUserScramCredentials, 0..=0),
];

/// The match types of DescribeClientQuotas. The third one matches any name.
const EXACT_NAME: i8 = 0;
const DEFAULT_NAME: i8 = 1;

/// `None` for a request of another API.
#[must_use]
pub fn answer(request: &Request, version: i16, image: &Image, has_authorizer: bool) -> Option<Response> {
    match request {
        Request::DescribeAcls(_) if !has_authorizer => request.refusal(
            version,
            ErrorCode::SecurityDisabled,
            Some("No Authorizer is configured on the broker"),
        ),
        Request::DescribeAcls(it) => match Some(filter_of(it)).filter(Filter::is_valid) {
            Some(filter) => Some(acls(&filter, image).into()),
            None => request.refusal(
                version,
                ErrorCode::InvalidRequest,
                Some("The filter has an unknown code."),
            ),
        },
        Request::DescribeUserScramCredentials(it) => Some(users(it, image).into()),
        Request::DescribeClientQuotas(it) => Some(quotas(it, image).into()),
        _ => None,
    }
}

fn filter_of(request: &DescribeAclsRequest) -> Filter {
    Filter {
        resource_type: request.resource_type_filter,
        name: request.resource_name_filter.clone(),
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter.clone(),
        host: request.host_filter.clone(),
        operation: request.operation,
        permission: request.permission_type,
    }
}

fn acls(filter: &Filter, image: &Image) -> DescribeAclsResponse {
    let found = Vec::from_iter(image.security.acl_index.iter().filter(|it| filter.matches(it)));
    let patterns = found.chunk_by(|one, next| {
        (one.resource_type, one.pattern_type, &one.name) == (next.resource_type, next.pattern_type, &next.name)
    });
    let resources = patterns.map(|acls| DescribeAclsResource {
        resource_type: acls[0].resource_type,
        resource_name: acls[0].name.clone(),
        pattern_type: acls[0].pattern_type,
        acls: Vec::from_iter(acls.iter().map(|acl| AclDescription {
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission_type: acl.permission,
            ..AclDescription::default()
        })),
        ..DescribeAclsResource::default()
    });
    DescribeAclsResponse {
        resources: resources.collect(),
        ..DescribeAclsResponse::default()
    }
}

fn users(request: &DescribeUserScramCredentialsRequest, image: &Image) -> DescribeUserScramCredentialsResponse {
    let (users, mut counts) = (&image.security.users, BTreeMap::<&str, usize>::new());
    for user in request.users.iter().flatten() {
        *counts.entry(&user.name).or_default() += 1;
    }
    if counts.is_empty() {
        counts.extend(users.names().map(|name| (name, 1)));
    }
    let results = counts.into_iter().map(|(name, count)| {
        let infos = users.credentials(name).filter(|_| count == 1).map(|it| CredentialInfo {
            mechanism: it.algorithm.code(),
            iterations: it.iterations.cast_signed(),
            ..CredentialInfo::default()
        });
        let credential_infos = Vec::from_iter(infos);
        let (code, message) = match (count, credential_infos.len()) {
            (2.., _) => (
                ErrorCode::DuplicateResource,
                Some("Cannot describe SCRAM credentials for the same user twice in a single request"),
            ),
            (_, 0) => (
                ErrorCode::ResourceNotFound,
                Some("Attempt to describe a user credential that does not exist"),
            ),
            _ => (ErrorCode::None, None),
        };
        DescribeUserScramCredentialsResult {
            user: name.into(),
            error_code: code.code(),
            error_message: message.map(|it| Text::from(format!("{it}: {name}"))),
            credential_infos,
            ..DescribeUserScramCredentialsResult::default()
        }
    });
    DescribeUserScramCredentialsResponse {
        results: results.collect(),
        ..DescribeUserScramCredentialsResponse::default()
    }
}

/// Kafka's tools ask for the quotas of a user before they show its credentials.
fn quotas(request: &DescribeClientQuotasRequest, image: &Image) -> DescribeClientQuotasResponse {
    let matches = |entity: &QuotaEntity| {
        let has_all = request.components.iter().all(|wanted| {
            entity
                .get(&wanted.entity_type)
                .is_some_and(|name| match wanted.match_type {
                    EXACT_NAME => name.is_some() && *name == wanted.r#match,
                    DEFAULT_NAME => name.is_none(),
                    _ => true,
                })
        });
        has_all && (!request.strict || entity.len() == request.components.len())
    };
    let entries = image.client_quotas.iter().filter(|(entity, _)| matches(entity));
    let entries = entries.map(|(entity, values)| EntryData {
        entity: Vec::from_iter(entity.iter().map(|(entity_type, name)| EntityData {
            entity_type: entity_type.clone(),
            entity_name: name.clone(),
            ..EntityData::default()
        })),
        values: Vec::from_iter(values.iter().map(|(key, value)| ValueData {
            key: key.clone(),
            value: *value,
            ..ValueData::default()
        })),
        ..EntryData::default()
    });
    DescribeClientQuotasResponse {
        entries: Some(entries.collect()),
        ..DescribeClientQuotasResponse::default()
    }
}

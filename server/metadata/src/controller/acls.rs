//! CreateAcls and DeleteAcls (KIP-140, KIP-801).

use std::collections::BTreeSet;

use model::ErrorCode;
use protocol::Text;
use protocol::internal_records::metadata::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};
use protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use protocol::messages::create_acls_response::{AclCreationResult, CreateAclsResponse};
use protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsResponse};
use security::acl::{Acl, Filter};

use super::{Controller, OpContext, Outcome, RECORDS_PER_OPERATION_MAX, Refusal, check_batch};
use crate::image::acl_of;

/// Each filter scans all entries, and the controller does nothing else meanwhile.
const COMPARISONS_MAX: usize = 100_000_000;

impl Controller {
    /// An entry that exists already is a success.
    ///
    /// # Errors
    /// Without an authorizer, or if there are too many entries.
    pub fn create_acls(
        &self,
        request: &CreateAclsRequest,
        context: &mut OpContext<'_>,
    ) -> Result<Outcome<CreateAclsResponse>, Refusal> {
        self.check_authorizer()?;
        let (mut outcome, mut added) = (Outcome::of(CreateAclsResponse::default()), BTreeSet::new());
        for creation in &request.creations {
            let mut record = record_of(creation);
            let acl = acl_of(&record);
            let problem = acl.check().err();
            if problem.is_none() && !self.image().security.acl_index.contains(&acl) && added.insert(acl) {
                record.id = context.entropy.uuid();
                outcome.records.push(record.into());
                check_batch(&outcome.records)?;
            }
            outcome.response.results.push(AclCreationResult {
                error_code: problem
                    .as_ref()
                    .map_or(ErrorCode::None, |_| ErrorCode::InvalidRequest)
                    .code(),
                error_message: problem.map(Text::from),
                ..AclCreationResult::default()
            });
        }
        Ok(outcome)
    }

    /// # Errors
    /// Without an authorizer, or if the filters match too many entries.
    pub fn delete_acls(&self, request: &DeleteAclsRequest) -> Result<Outcome<DeleteAclsResponse>, Refusal> {
        self.check_authorizer()?;
        let stored = Vec::from_iter(self.image().security.acls.values().map(|it| (it.id, acl_of(it))));
        let too_large = || {
            let message =
                format!("Cannot remove more than {RECORDS_PER_OPERATION_MAX} acls in a single delete operation.");
            Refusal::new(ErrorCode::InvalidRequest, message)
        };
        if request.filters.len().saturating_mul(stored.len()) > COMPARISONS_MAX {
            return Err(Refusal::new(
                ErrorCode::InvalidRequest,
                "The request has too many filters.",
            ));
        }
        let (mut response, mut ids, mut matches) = (DeleteAclsResponse::default(), BTreeSet::new(), 0);
        for filter in request.filters.iter().map(filter_of) {
            let mut result = DeleteAclsFilterResult {
                error_message: None,
                ..DeleteAclsFilterResult::default()
            };
            if !filter.is_valid() {
                result.error_code = ErrorCode::InvalidRequest.code();
                result.error_message = Some("The filter has an unknown code.".into());
            }
            for (id, acl) in stored
                .iter()
                .filter(|(_, acl)| filter.is_valid() && filter.matches(acl))
            {
                matches += 1;
                if matches > RECORDS_PER_OPERATION_MAX {
                    return Err(too_large());
                }
                ids.insert(*id);
                result.matching_acls.push(shown(acl));
            }
            response.filter_results.push(result);
        }
        let removal = |id| RemoveAccessControlEntryRecord {
            id,
            ..RemoveAccessControlEntryRecord::default()
        };
        let records = ids.into_iter().map(|id| removal(id).into()).collect();
        Ok(Outcome { records, response })
    }

    fn check_authorizer(&self) -> Result<(), Refusal> {
        match self.options.has_authorizer {
            true => Ok(()),
            false => Err(Refusal::new(
                ErrorCode::SecurityDisabled,
                "No Authorizer is configured.",
            )),
        }
    }
}

fn record_of(creation: &AclCreation) -> AccessControlEntryRecord {
    AccessControlEntryRecord {
        resource_type: creation.resource_type,
        resource_name: creation.resource_name.clone(),
        pattern_type: creation.resource_pattern_type,
        principal: creation.principal.clone(),
        host: creation.host.clone(),
        operation: creation.operation,
        permission_type: creation.permission_type,
        ..AccessControlEntryRecord::default()
    }
}

fn filter_of(filter: &DeleteAclsFilter) -> Filter {
    Filter {
        resource_type: filter.resource_type_filter,
        name: filter.resource_name_filter.clone(),
        pattern_type: filter.pattern_type_filter,
        principal: filter.principal_filter.clone(),
        host: filter.host_filter.clone(),
        operation: filter.operation,
        permission: filter.permission_type,
    }
}

fn shown(acl: &Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.resource_type,
        resource_name: acl.name.clone(),
        pattern_type: acl.pattern_type,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation,
        permission_type: acl.permission,
        ..DeleteAclsMatchingAcl::default()
    }
}

//! Admin operations on SCRAM users and ACLs.

use model::{ErrorCode, Secret};
use protocol::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::messages::describe_acls_request::DescribeAclsRequest;
use protocol::messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use security::acl::{Acl, Filter};
use security::scram::{Algorithm, ITERATIONS, salt_from};
use security::tokens::hexadecimal;

use super::answer_of;
use crate::call::Route;
use crate::{CallContext, CallError, Client, Error, Target};

const NO_AUTHORIZER: &str =
    "ACLs are off: set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer on every node";

/// A user with a SCRAM password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct User {
    pub name: String,
    pub algorithms: Vec<Algorithm>,
}

impl User {
    pub const NAME_RULE: &str = "a user name has 1 to 255 bytes, no colon and no control characters, and is not *";
    pub const PASSWORD_RULE: &str = "a password is one line of 1 to 1024 bytes";
    pub const PASSWORD_BYTES_MAX: usize = 1024;

    /// HTTP Basic could not send a name with a colon.
    #[must_use]
    pub fn is_valid_name(name: &str) -> bool {
        (1..=255).contains(&name.len()) && name != "*" && !name.contains(|it: char| it == ':' || it.is_control())
    }

    #[must_use]
    pub fn is_valid_password(text: &str) -> bool {
        (1..=User::PASSWORD_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control)
    }

    /// It has only letters and digits, so it needs no quotes and never looks like an option.
    #[must_use]
    pub fn new_password() -> Secret {
        Secret::new(hexadecimal(&tls::random()[..16]))
    }
}

impl Client {
    /// # Errors
    /// An error from the broker or from [`Client::call`].
    pub async fn list_users(&self, context: &CallContext) -> Result<Vec<User>, Error> {
        let request = DescribeUserScramCredentialsRequest::default();
        self.administer(context, Target::AnyBroker, request, |response| {
            let response = answer_of!(response, DescribeUserScramCredentials);
            Error::check(response.error_code, response.error_message.as_deref(), || {
                "listing the users".to_owned()
            })?;
            let mut users = Vec::from_iter(response.results.iter().map(|row| {
                User {
                    name: row.user.to_string(),
                    algorithms: row
                        .credential_infos
                        .iter()
                        .filter_map(|it| Algorithm::from_code(it.mechanism))
                        .collect(),
                }
            }));
            users.sort_by(|left, right| left.name.cmp(&right.name));
            Ok(users)
        })
        .await
    }

    /// Sets a user's password for all mechanisms. The password itself is not sent.
    ///
    /// # Errors
    /// An error from the controller or from [`Client::call`].
    pub async fn set_password(&self, context: &CallContext, user: &str, password: &Secret) -> Result<(), Error> {
        for algorithm in Algorithm::ALL {
            self.change_credential(context, user, algorithm, Some(password)).await?;
        }
        Ok(())
    }

    /// # Errors
    /// An error from the controller or from [`Client::call`].
    pub async fn delete_user(&self, context: &CallContext, user: &User) -> Result<(), Error> {
        for algorithm in &user.algorithms {
            self.change_credential(context, &user.name, *algorithm, None).await?;
        }
        Ok(())
    }

    /// Whether a broker accepts this login, with the mechanism that the client uses itself.
    ///
    /// # Errors
    /// If no broker answers.
    pub async fn accepts_password(&self, user: &str, password: &Secret) -> Result<bool, Error> {
        let (Some(connector), Route::Remote(address)) =
            (self.connector().as_user(user, password), self.any_broker(None).await?)
        else {
            return Ok(false);
        };
        match connector.peer(&address).await {
            Ok(_) => Ok(true),
            Err(CallError::Login { .. }) => Ok(false),
            Err(source) => Err(Error::Call { address, source }),
        }
    }

    /// Kafka refuses a request that changes two credentials of one user.
    async fn change_credential(
        &self,
        context: &CallContext,
        user: &str,
        algorithm: Algorithm,
        password: Option<&Secret>,
    ) -> Result<(), Error> {
        let (name, mechanism, mut request) = (
            user.into(),
            algorithm.code(),
            AlterUserScramCredentialsRequest::default(),
        );
        if let Some(password) = password {
            let (salt, iterations) = (salt_from(&tls::random()), *ITERATIONS.start());
            request.upsertions.push(ScramCredentialUpsertion {
                name,
                mechanism,
                iterations: iterations.cast_signed(),
                salted_password: algorithm
                    .salt_password(password.expose().as_bytes(), &salt, iterations)
                    .into(),
                salt: salt.into(),
                ..Default::default()
            });
        } else {
            request.deletions.push(ScramCredentialDeletion {
                name,
                mechanism,
                ..Default::default()
            });
        }
        self.administer(context, Target::Controller, request, |response| {
            let response = answer_of!(response, AlterUserScramCredentials);
            let mut rows = response.results.iter();
            rows.try_for_each(|row| {
                Error::check(row.error_code, row.error_message.as_deref(), || {
                    format!("changing user {user}")
                })
            })
        })
        .await
    }

    /// Returns the entries in their natural order.
    ///
    /// # Errors
    /// SECURITY_DISABLED, or another error from the broker or from [`Client::call`].
    pub async fn list_acls(&self, context: &CallContext, filter: &Filter) -> Result<Vec<Acl>, Error> {
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type,
            resource_name_filter: filter.name.clone(),
            pattern_type_filter: filter.pattern_type,
            principal_filter: filter.principal.clone(),
            host_filter: filter.host.clone(),
            operation: filter.operation,
            permission_type: filter.permission,
            ..Default::default()
        };
        self.administer(context, Target::AnyBroker, request, |response| {
            let (response, mut acls) = (answer_of!(response, DescribeAcls), Vec::new());
            check(response.error_code, response.error_message.as_deref(), "listing ACLs")?;
            for resource in &response.resources {
                acls.extend(resource.acls.iter().map(|it| Acl {
                    resource_type: resource.resource_type,
                    name: resource.resource_name.clone(),
                    pattern_type: resource.pattern_type,
                    principal: it.principal.clone(),
                    host: it.host.clone(),
                    operation: it.operation,
                    permission: it.permission_type,
                }));
            }
            acls.sort();
            Ok(acls)
        })
        .await
    }

    /// # Errors
    /// That of the first entry which the controller refuses. It may have stored others.
    pub async fn create_acls(&self, context: &CallContext, acls: &[Acl]) -> Result<(), Error> {
        let creations = acls.iter().map(|acl| AclCreation {
            resource_type: acl.resource_type,
            resource_name: acl.name.clone(),
            resource_pattern_type: acl.pattern_type,
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission_type: acl.permission,
            ..Default::default()
        });
        let request = CreateAclsRequest {
            creations: creations.collect(),
            ..Default::default()
        };
        self.administer(context, Target::Controller, request, |response| {
            let response = answer_of!(response, CreateAcls);
            let mut rows = response.results.iter();
            rows.try_for_each(|row| check(row.error_code, row.error_message.as_deref(), "adding ACLs"))
        })
        .await
    }

    /// Deletes exactly these entries.
    ///
    /// # Errors
    /// See [`Client::create_acls`].
    pub async fn delete_acls(&self, context: &CallContext, acls: &[Acl]) -> Result<(), Error> {
        let filters = Vec::from_iter(acls.iter().map(|acl| Filter {
            resource_type: acl.resource_type,
            name: Some(acl.name.clone()),
            pattern_type: acl.pattern_type,
            principal: Some(acl.principal.clone()),
            host: Some(acl.host.clone()),
            operation: acl.operation,
            permission: acl.permission,
        }));
        self.delete_matching_acls(context, &filters).await.map(drop)
    }

    /// Returns the entries that it has deleted.
    ///
    /// # Errors
    /// See [`Client::create_acls`].
    pub async fn delete_matching_acls(&self, context: &CallContext, filters: &[Filter]) -> Result<Vec<Acl>, Error> {
        let filters = filters.iter().map(|filter| DeleteAclsFilter {
            resource_type_filter: filter.resource_type,
            resource_name_filter: filter.name.clone(),
            pattern_type_filter: filter.pattern_type,
            principal_filter: filter.principal.clone(),
            host_filter: filter.host.clone(),
            operation: filter.operation,
            permission_type: filter.permission,
            ..Default::default()
        });
        let request = DeleteAclsRequest {
            filters: filters.collect(),
            ..Default::default()
        };

        self.administer(context, Target::Controller, request, |response| {
            let mut deleted = Vec::new();
            for row in &answer_of!(response, DeleteAcls).filter_results {
                check(row.error_code, row.error_message.as_deref(), "removing ACLs")?;
                deleted.extend(row.matching_acls.iter().map(|acl| Acl {
                    resource_type: acl.resource_type,
                    name: acl.resource_name.clone(),
                    pattern_type: acl.pattern_type,
                    principal: acl.principal.clone(),
                    host: acl.host.clone(),
                    operation: acl.operation,
                    permission: acl.permission_type,
                }));
            }
            deleted.sort();
            Ok(deleted)
        })
        .await
    }
}

fn check(code: i16, message: Option<&str>, what: &str) -> Result<(), Error> {
    let is_off = code == ErrorCode::SecurityDisabled.code();
    Error::check(code, if is_off { Some(NO_AUTHORIZER) } else { message }, || {
        what.to_owned()
    })
}

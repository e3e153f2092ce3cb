//! API tokens and their rights.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;

/// API tokens, the newest first.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Tokens {
    pub tokens: Vec<Token>,
}

/// An API token.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Token {
    pub id: String,
    pub name: String,
    /// Such as `User:ada`.
    pub owner: String,
    #[schema(value_type = TokenState)]
    pub state: Extensible<TokenState>,
    pub created_at_ms: i64,
    pub expires_at_ms: i64,
    /// Null for all of the owner's rights.
    #[schema(value_type = Option<Vec<Right>>, required)]
    pub rights: Option<Vec<Extensible<Right>>>,
    /// The text for `Authorization: Bearer`. It is shown only when the token is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

/// A token has `ended` if its owner was deleted or has a new password.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TokenState {
    Valid,
    Expired,
    Ended,
}

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateToken {
    /// What the token is for.
    #[schema(min_length = 1, max_length = 100)]
    pub name: String,
    /// The default is 90 days. That is also the most for a user without a password.
    #[schema(minimum = 1, maximum = 315_360_000_000_i64)]
    pub expires_in_ms: Option<i64>,
    /// The token has only those of its owner's rights that this list covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(min_items = 1, max_items = 16)]
    pub rights: Option<Vec<Right>>,
}

/// An operation on a resource.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Right {
    /// Such as `Read`, `Write`, `Describe` or `All`.
    pub operation: String,
    /// `topic`, `group`, `transactional-id` or `cluster`.
    pub resource_type: String,
    /// `*` covers all names. The cluster needs none.
    #[serde(default)]
    pub name: String,
    /// Whether it covers all names that begin with `name`.
    #[serde(default)]
    pub prefix: bool,
}

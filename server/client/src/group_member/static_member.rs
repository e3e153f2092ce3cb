//! Joins and leaves a group under a fixed instance id (KIP-345), for callers that read and send heartbeats themselves.

use std::collections::BTreeSet;

use model::{ErrorCode, TopicName};
use protocol::Text;
use protocol::messages::leave_group_request::MemberIdentity;

use super::GroupMemberOptions;
use super::membership::{self, Membership};
use crate::{CallContext, Client, Error};

/// A member that replaces any earlier member with its instance id. Its methods are cancel safe.
pub struct StaticMember {
    client: Client,
    context: CallContext,
    options: GroupMemberOptions,
    /// `None` while outside the group. Empty if the coordinator has not told the id yet.
    member_id: Option<String>,
}

impl StaticMember {
    #[must_use]
    pub fn new(client: Client, context: CallContext, instance_id: String, mut options: GroupMemberOptions) -> Self {
        options.instance_id = Some(instance_id);
        StaticMember {
            client,
            context,
            options,
            member_id: None,
        }
    }

    /// Joins the next generation.
    ///
    /// # Errors
    /// FENCED_INSTANCE_ID if another member has replaced this one. After [`Error::ends_generation`], join again.
    pub async fn join(&mut self, topics: BTreeSet<TopicName>) -> Result<Membership, Error> {
        self.options.topics = topics;
        if self.member_id.as_ref().is_none_or(String::is_empty) {
            // Otherwise this member would inherit its predecessor's assignment, which may be for other topics.
            self.remove("").await?;
        }
        let member_id = self.member_id.get_or_insert_default();
        let joined = membership::join(&self.client, &self.context, &self.options, member_id).await;
        if joined.as_ref().is_err_and(is_no_member) {
            self.member_id = None;
        }
        joined
    }

    /// Leaves the group, which triggers a rebalance. Does nothing outside the group.
    ///
    /// # Errors
    /// An error from the coordinator or from [`Client::call`].
    pub async fn leave(&mut self) -> Result<(), Error> {
        if let Some(member_id) = &self.member_id {
            self.remove(member_id).await?;
        }
        self.member_id = None;
        Ok(())
    }

    /// An empty `member_id` removes whichever member has the instance id.
    async fn remove(&self, member_id: &str) -> Result<(), Error> {
        let group = &self.options.group;
        let member = MemberIdentity {
            member_id: Text::from(member_id),
            group_instance_id: self.options.instance_id.as_ref().map(Text::from),
            ..Default::default()
        };
        let what = format!("leaving group {group}");
        match self.client.leave_group(&self.context, group, member, &what).await {
            Err(error) if is_no_member(&error) => Ok(()),
            removed => removed,
        }
    }
}

fn is_no_member(error: &Error) -> bool {
    matches!(error.code(), ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound)
}

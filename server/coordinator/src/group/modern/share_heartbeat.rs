//! ShareGroupHeartbeat, version 1: a member joins, changes its subscription or leaves.
//!
//! Members may read the same partition, so each gets its target at once.

use protocol::Response;
use protocol::messages::share_group_heartbeat_request::ShareGroupHeartbeatRequest;
use protocol::messages::share_group_heartbeat_response::{Assignment, ShareGroupHeartbeatResponse, TopicPartitions};

use super::consumer_heartbeat::check_epoch;
use super::group::{Current, Partitions, UNASSIGNED, new_member, sorted};
use super::records::Change;
use super::update::Update;
use super::{HeartbeatContext, JOINING_EPOCH, LEAVING_EPOCH, Refused, require};
use crate::shard::{Call, topic_rows};
use crate::share::is_member_id;

impl Update<'_> {
    pub(super) fn share_heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        call: &Call<'_>,
        context: &HeartbeatContext<'_>,
    ) -> Result<Response, Refused> {
        let (id, epoch, names) = (
            &request.member_id,
            request.member_epoch,
            request.subscribed_topic_names.as_deref(),
        );
        require(is_member_id(id), "a member id has 1 to 36 characters")?;
        require(
            request.rack_id.as_ref().is_none_or(|it| !it.trim().is_empty()),
            "the rack id is empty",
        )?;
        require(epoch >= LEAVING_EPOCH, "the member epoch is below -1")?;
        require(
            epoch != JOINING_EPOCH || names.is_some_and(|it| !it.is_empty()),
            "a joining member must state its subscription",
        )?;
        self.open(epoch == JOINING_EPOCH)?;
        self.check_sender(id, epoch, call, context)?;
        let mut response = ShareGroupHeartbeatResponse {
            member_id: Some(id.clone()),
            member_epoch: epoch,
            ..Default::default()
        };
        let mut member = if epoch == JOINING_EPOCH {
            new_member()
        } else {
            self.member(id, None)?.clone()
        };
        match epoch {
            JOINING_EPOCH => {}
            LEAVING_EPOCH => {
                self.remove_member(id);
                return Ok(response.into());
            }
            _ => check_epoch(self.group().current(id), epoch, Some(&Partitions::new()))?,
        }
        member.rack_id = request.rack_id.clone().or(member.rack_id);
        member.subscribed_topic_names = names.map_or(member.subscribed_topic_names, sorted);
        self.put_member(id, member, call)?;
        self.track_topics(Vec::from_iter(self.group().subscribed.keys().cloned()), call.topics);
        self.update_target(call.topics, context.assignment_interval);
        let (group, previous_epoch) = (self.group(), self.group().current(id).epoch);
        response.member_epoch = group.target_epoch;
        response.assignment = (names.is_some() || epoch != group.target_epoch).then(|| Assignment {
            topic_partitions: topic_rows!(TopicPartitions, group.target(id)),
            ..Default::default()
        });
        if previous_epoch != group.target_epoch {
            let assigned = group.target(id).iter().map(|it| (*it, 0)).collect();
            self.push(Change::Current(
                id.clone(),
                Some(Current {
                    epoch: group.target_epoch,
                    previous_epoch,
                    assigned,
                    ..UNASSIGNED.clone()
                }),
            ));
        }
        response.heartbeat_interval_ms = self.heard(id, call, context);
        Ok(response.into())
    }
}

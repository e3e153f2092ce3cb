//! Fetch from a consumer with a session: reads the partitions that may have news, and returns those that have.

use std::sync::Arc;

use model::ErrorCode;
use network::{Answer, RequestContext};
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_response::FetchResponse;
use tokio::time::Instant;

use super::{CONSUMER_REPLICA_ID, Fetch, deadline_of, look};
use crate::components::Components;
use crate::consumer_sessions::ConsumerSession;
use crate::leader_hints;
use crate::partitions::{FetchWait, Isolation};

pub(super) async fn handle(
    components: &Components,
    context: &RequestContext,
    mut session: ConsumerSession,
    request: FetchRequest,
) -> Result<Answer, ErrorCode> {
    let broker = &components.broker;
    let deadline = deadline_of(&request);
    let (fetch, mut found) = loop {
        // Without a lease, the broker may have been replaced as a leader, and no partition would notice.
        let topics = session.due(!broker.has_lease(), broker.clock().monotonic());
        let fetch = Arc::new(Fetch::new(
            broker,
            context,
            CONSUMER_REPLICA_ID,
            FetchRequest {
                topics,
                ..request.clone()
            },
        ));
        let wait = FetchWait::new(fetch.partitions(), fetch.reader.isolation);
        let found = look(&fetch).await;
        rest_idle(&mut session, &fetch, &found.response);
        let has_no_partition = fetch.partitions().next().is_none() && !session.has_resting();
        if fetch.is_enough(&found) || has_no_partition || Instant::now() >= deadline {
            break (fetch, found);
        }
        tokio::select! {
            () = wait.until_grown(fetch.lacking_bytes(found), deadline) => {}
            () = session.changed.added() => {}
        }
    };
    // Only the topics in a request are judged when it arrives. The client now sends all of them, and gets the denial.
    if !fetch.is_still_allowed(broker, &context.caller) {
        return Err(ErrorCode::FetchSessionIdNotFound);
    }
    if found.refused {
        leader_hints::add_to_fetch(broker, context, &mut found.response);
    }
    fetch.count(&found.response);
    found.response.responses.retain_mut(|topic| {
        topic.partitions.retain_mut(|it| {
            let key = (topic.topic_id, topic.topic.clone(), it.partition_index);
            if it.error_code == ErrorCode::UnknownTopicId.code()
                && session
                    .name_of(&key)
                    .is_some_and(|name| broker.id_and_partitions(name).is_some())
            {
                it.error_code = ErrorCode::InconsistentTopicId.code();
            }
            session.tell(&key, it)
        });
        !topic.partitions.is_empty()
    });
    found.response.session_id = components.consumer_sessions.put(context.connection, session);
    Ok(found.memory.answer(found.response))
}

fn rest_idle(session: &mut ConsumerSession, fetch: &Fetch, response: &FetchResponse) {
    for ((_, wanted), topic) in fetch.topics.iter().zip(&response.responses) {
        for (wanted, data) in wanted.iter().zip(&topic.partitions) {
            let end = match fetch.reader.isolation {
                Isolation::ReadCommitted => data.last_stable_offset,
                Isolation::ReadUncommitted => data.high_watermark,
            };
            if let Ok(partition) = &wanted.partition {
                session.rest(
                    (topic.topic_id, topic.topic.clone(), wanted.index),
                    partition,
                    data,
                    end,
                );
            }
        }
    }
}

//! The route table of REST Proxy v2.

mod instances;
mod media;
mod metadata;
mod offsets;
mod produce;
mod records;

use axum::routing::{MethodRouter, delete, get, post};

use crate::gateway::Gateway;

pub(crate) use metadata::root_for;

pub(super) fn routes() -> Vec<(&'static str, MethodRouter<Gateway>)> {
    vec![
        ("/", post(metadata::root)),
        ("/brokers", get(metadata::brokers)),
        ("/topics", get(metadata::topics)),
        ("/topics/{topic}", get(metadata::topic).post(produce::produce)),
        ("/topics/{topic}/partitions", get(metadata::partitions)),
        (
            "/topics/{topic}/partitions/{partition}",
            get(metadata::partition).post(produce::produce),
        ),
        ("/topics/{topic}/partitions/{partition}/offsets", get(metadata::offsets)),
        (
            "/topics/{topic}/partitions/{partition}/records",
            get(records::of_partition),
        ),
        ("/consumers/{group}", post(instances::create)),
    ]
}

/// The routes below an instance's `base_uri`.
pub(super) fn instance_routes() -> Vec<(&'static str, MethodRouter<Gateway>)> {
    vec![
        ("", delete(instances::delete)),
        (
            "/subscription",
            get(instances::subscription)
                .post(instances::subscribe)
                .delete(instances::unsubscribe),
        ),
        ("/assignments", get(offsets::assignment).post(offsets::assign)),
        ("/records", get(records::of_instance)),
        ("/offsets", get(offsets::committed).post(offsets::commit)),
        ("/positions", post(offsets::seek)),
        ("/positions/beginning", post(offsets::seek_to_beginning)),
        ("/positions/end", post(offsets::seek_to_end)),
    ]
}

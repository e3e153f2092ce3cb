//! The route table of REST Proxy v2.

mod instances;
mod media;
mod metadata;
mod offsets;
mod produce;
mod records;

use gateway::routes::Route;
use gateway::routes::Rule::*;
use security::Operation::*;

pub(crate) use metadata::root_for;

pub(super) fn general_routes() -> Vec<Route> {
    gateway::route_rows! {
        post "/" => metadata::root, Open;
        get "/brokers" => metadata::brokers, Open;
        get "/topics" => metadata::topics, Filtered;
        get "/topics/{topic}" => metadata::topic, Topic(Describe);
        post "/topics/{topic}" => produce::produce, Topic(Write);
        get "/topics/{topic}/partitions" => metadata::partitions, Topic(Describe);
        get "/topics/{topic}/partitions/{partition}" => metadata::partition, Topic(Describe);
        post "/topics/{topic}/partitions/{partition}" => produce::produce, Topic(Write);
        get "/topics/{topic}/partitions/{partition}/offsets" => metadata::offsets, Topic(Describe);
        get "/topics/{topic}/partitions/{partition}/records" => records::of_partition, Topic(Read);
        post "/consumers/{group}" => instances::create, Group(Read);
    }
}

/// The routes below an instance's `base_uri`.
pub(super) fn instance_routes() -> Vec<Route> {
    gateway::route_rows! {
        delete "" => instances::delete, Group(Read);
        get "/subscription" => instances::subscription, Group(Read);
        post "/subscription" => instances::subscribe, Group(Read);
        delete "/subscription" => instances::unsubscribe, Group(Read);
        get "/assignments" => offsets::assignment, Group(Read);
        post "/assignments" => offsets::assign, Group(Read);
        get "/records" => records::of_instance, Group(Read);
        get "/offsets" => offsets::committed, Group(Read);
        post "/offsets" => offsets::commit, Group(Read);
        post "/positions" => offsets::seek, Group(Read);
        post "/positions/beginning" => offsets::seek_to_beginning, Group(Read);
        post "/positions/end" => offsets::seek_to_end, Group(Read);
    }
}

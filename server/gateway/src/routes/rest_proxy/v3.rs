//! The route table of REST Proxy v3, below `/v3/clusters`.

mod cluster;
mod configs;
mod groups;
mod partitions;
mod produce;
mod scope;
mod splitter;
mod topics;

use axum::routing::{MethodRouter, get, post};

use crate::gateway::Gateway;

pub(super) fn produce_routes() -> Vec<(&'static str, MethodRouter<Gateway>)> {
    vec![
        ("/{cluster}/topics/{topic}/records", post(produce::stream)),
        ("/{cluster}/topics/{topic}/records:batch", post(produce::batch)),
    ]
}

/// See [`ManagementRoutes::compile_here`](crate::ManagementRoutes::compile_here) for `inline`.
#[inline]
pub(crate) fn management_routes() -> Vec<(&'static str, MethodRouter<Gateway>)> {
    let mut routes = vec![
        ("", get(cluster::list)),
        ("/{cluster}", get(cluster::describe)),
        (
            "/{cluster}/acls",
            get(cluster::acls).post(cluster::acls).delete(cluster::acls),
        ),
        ("/{cluster}/acls:batch", post(cluster::acls)),
        ("/{cluster}/brokers", get(cluster::brokers)),
        ("/{cluster}/brokers/{broker}", get(cluster::broker)),
        (
            "/{cluster}/brokers/{broker}/partition-replicas",
            get(partitions::replicas_of_broker),
        ),
    ];
    routes.extend([topic_routes(), config_routes(), group_routes()].concat());
    routes
}

#[inline]
fn topic_routes() -> Vec<(&'static str, MethodRouter<Gateway>)> {
    vec![
        ("/{cluster}/topics", get(topics::list).post(topics::create)),
        (
            "/{cluster}/topics/{topic}",
            get(topics::describe)
                .patch(topics::add_partitions)
                .delete(topics::delete),
        ),
        ("/{cluster}/topics/{topic}/partitions", get(partitions::list)),
        (
            "/{cluster}/topics/{topic}/partitions/{partition}",
            get(partitions::describe),
        ),
        (
            "/{cluster}/topics/{topic}/partitions/{partition}/offset",
            get(partitions::offsets),
        ),
        (
            "/{cluster}/topics/{topic}/partitions/{partition}/replicas",
            get(partitions::replicas),
        ),
        (
            "/{cluster}/topics/{topic}/partitions/{partition}/replicas/{broker}",
            get(partitions::replica),
        ),
        (
            "/{cluster}/topics/{topic}/partitions/{partition}/reassignment",
            get(partitions::reassignment),
        ),
        (
            "/{cluster}/topics/{topic}/partitions/-/reassignment",
            get(partitions::reassignments),
        ),
        (
            "/{cluster}/topics/-/partitions/-/reassignment",
            get(partitions::reassignments),
        ),
    ]
}

#[inline]
fn config_routes() -> Vec<(&'static str, MethodRouter<Gateway>)> {
    let one = || get(configs::describe).put(configs::set).delete(configs::reset);
    vec![
        ("/{cluster}/broker-configs", get(configs::list)),
        ("/{cluster}/broker-configs:alter", post(configs::alter)),
        ("/{cluster}/broker-configs/{name}", one()),
        ("/{cluster}/brokers/-/configs", get(configs::of_all_brokers)),
        ("/{cluster}/brokers/{broker}/configs", get(configs::list)),
        ("/{cluster}/brokers/{broker}/configs:alter", post(configs::alter)),
        ("/{cluster}/brokers/{broker}/configs/{name}", one()),
        ("/{cluster}/topics/-/configs", get(configs::of_all_topics)),
        ("/{cluster}/topics/{topic}/configs", get(configs::list)),
        ("/{cluster}/topics/{topic}/configs:alter", post(configs::alter)),
        ("/{cluster}/topics/{topic}/configs/{name}", one()),
    ]
}

#[inline]
fn group_routes() -> Vec<(&'static str, MethodRouter<Gateway>)> {
    vec![
        ("/{cluster}/consumer-groups", get(groups::list)),
        ("/{cluster}/consumer-groups/{group}", get(groups::describe)),
        ("/{cluster}/consumer-groups/{group}/consumers", get(groups::consumers)),
        (
            "/{cluster}/consumer-groups/{group}/consumers/{consumer}",
            get(groups::consumer),
        ),
        (
            "/{cluster}/consumer-groups/{group}/consumers/{consumer}/assignments",
            get(groups::assignments),
        ),
        (
            "/{cluster}/consumer-groups/{group}/consumers/{consumer}/assignments/{topic}/partitions/{partition}",
            get(groups::assignment),
        ),
        (
            "/{cluster}/consumer-groups/{group}/lag-summary",
            get(groups::lag_summary),
        ),
        ("/{cluster}/consumer-groups/{group}/lags", get(groups::lags)),
        (
            "/{cluster}/consumer-groups/{group}/lags/{topic}/partitions/{partition}",
            get(groups::lag),
        ),
    ]
}

//! The route table of REST Proxy v3, below `/v3/clusters`.

mod acls;
mod cluster;
mod configs;
mod groups;
mod partitions;
mod produce;
mod scope;
mod splitter;
mod topics;

use gateway::routes::Route;
use gateway::routes::Rule::*;
use security::Operation::*;

pub(super) fn routes() -> Vec<Route> {
    gateway::route_rows! {
        post "/{cluster}/topics/{topic}/records" => produce::stream, Topic(Write);
        post "/{cluster}/topics/{topic}/records:batch" => produce::batch, Topic(Write);
        get "" => cluster::list, Open;
        get "/{cluster}" => cluster::describe, Open;
        get "/{cluster}/acls" => acls::search, Cluster(Describe);
        post "/{cluster}/acls" => acls::create, Cluster(Alter);
        delete "/{cluster}/acls" => acls::delete, Cluster(Alter);
        post "/{cluster}/acls:batch" => acls::create_batch, Cluster(Alter);
        get "/{cluster}/brokers" => cluster::brokers, Open;
        get "/{cluster}/brokers/{broker}" => cluster::broker, Open;
        get "/{cluster}/brokers/{broker}/partition-replicas" => partitions::replicas_of_broker, Filtered;
        get "/{cluster}/topics" => topics::list, Filtered;
        post "/{cluster}/topics" => topics::create, InBody;
        get "/{cluster}/topics/{topic}" => topics::describe, Topic(Describe);
        patch "/{cluster}/topics/{topic}" => topics::add_partitions, Topic(Alter);
        delete "/{cluster}/topics/{topic}" => topics::delete, Topic(Delete);
        get "/{cluster}/topics/{topic}/partitions" => partitions::list, Topic(Describe);
        get "/{cluster}/topics/{topic}/partitions/{partition}" => partitions::describe, Topic(Describe);
        get "/{cluster}/topics/{topic}/partitions/{partition}/offset" => partitions::offsets, Topic(Describe);
        get "/{cluster}/topics/{topic}/partitions/{partition}/replicas" => partitions::replicas, Topic(Describe);
        get "/{cluster}/topics/{topic}/partitions/{partition}/replicas/{broker}" => partitions::replica, Topic(Describe);
        get "/{cluster}/topics/{topic}/partitions/{partition}/reassignment" => partitions::reassignment, Cluster(Describe);
        get "/{cluster}/topics/{topic}/partitions/-/reassignment" => partitions::reassignments, Cluster(Describe);
        get "/{cluster}/topics/-/partitions/-/reassignment" => partitions::reassignments, Cluster(Describe);
        get "/{cluster}/broker-configs" => configs::list, Cluster(DescribeConfigs);
        post "/{cluster}/broker-configs:alter" => configs::alter, Cluster(AlterConfigs);
        get "/{cluster}/broker-configs/{name}" => configs::describe, Cluster(DescribeConfigs);
        put "/{cluster}/broker-configs/{name}" => configs::set, Cluster(AlterConfigs);
        delete "/{cluster}/broker-configs/{name}" => configs::reset, Cluster(AlterConfigs);
        get "/{cluster}/brokers/-/configs" => configs::of_all_brokers, Cluster(DescribeConfigs);
        get "/{cluster}/brokers/{broker}/configs" => configs::list, Cluster(DescribeConfigs);
        post "/{cluster}/brokers/{broker}/configs:alter" => configs::alter, Cluster(AlterConfigs);
        get "/{cluster}/brokers/{broker}/configs/{name}" => configs::describe, Cluster(DescribeConfigs);
        put "/{cluster}/brokers/{broker}/configs/{name}" => configs::set, Cluster(AlterConfigs);
        delete "/{cluster}/brokers/{broker}/configs/{name}" => configs::reset, Cluster(AlterConfigs);
        get "/{cluster}/topics/-/configs" => configs::of_all_topics, Filtered;
        get "/{cluster}/topics/{topic}/configs" => configs::list, Topic(DescribeConfigs);
        post "/{cluster}/topics/{topic}/configs:alter" => configs::alter, Topic(AlterConfigs);
        get "/{cluster}/topics/{topic}/configs/{name}" => configs::describe, Topic(DescribeConfigs);
        put "/{cluster}/topics/{topic}/configs/{name}" => configs::set, Topic(AlterConfigs);
        delete "/{cluster}/topics/{topic}/configs/{name}" => configs::reset, Topic(AlterConfigs);
        get "/{cluster}/consumer-groups" => groups::list, Filtered;
        get "/{cluster}/consumer-groups/{group}" => groups::describe, Group(Describe);
        get "/{cluster}/consumer-groups/{group}/consumers" => groups::consumers, Group(Describe);
        get "/{cluster}/consumer-groups/{group}/consumers/{consumer}" => groups::consumer, Group(Describe);
        get "/{cluster}/consumer-groups/{group}/consumers/{consumer}/assignments" => groups::assignments, Group(Describe);
        get "/{cluster}/consumer-groups/{group}/consumers/{consumer}/assignments/{topic}/partitions/{partition}" => groups::assignment, Group(Describe);
        get "/{cluster}/consumer-groups/{group}/lag-summary" => groups::lag_summary, Group(Describe);
        get "/{cluster}/consumer-groups/{group}/lags" => groups::lags, Group(Describe);
        get "/{cluster}/consumer-groups/{group}/lags/{topic}/partitions/{partition}" => groups::lag, Group(Describe);
    }
}

//! Routes for the faults, throughput, brokers and disks of the whole cluster.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::parameters::Parameters;
use monitor::stats::Stats;
use monitor::stats::brokers::{Broker, Condition};
use monitor::stats::events::{ClusterEvent, EventCode, SubjectKind};
use monitor::stats::faults::{Fault, Severity, lagging_groups};
use monitor::stats::meter::{DAY_MS, known_sum};
use monitor::stats::series::{FINE, HistoryRange, Points, TimeAxis};
use serde::Serialize;
use utoipa::ToSchema;

use super::listing::HistoryParameters;

const WARNINGS_MAX: usize = 50;
const WARNING_AGE_MS_MAX: i64 = 7 * DAY_MS;

/// The cluster at a glance.
#[derive(Serialize, ToSchema)]
pub(crate) struct Overview {
    sampled_at: i64,
    cluster_id: String,
    /// Worst first.
    faults: Vec<Fault>,
    attention: Attention,
    /// The number of topics that are not internal.
    topics: usize,
    /// The number of partitions of all topics.
    partitions: usize,
    under_replicated_partitions: usize,
    offline_partitions: usize,
    groups: usize,
    processors: usize,
    /// The size of one replica of each partition.
    size_bytes: i64,
    /// Records written a second, without internal topics.
    #[schema(required)]
    rate_in: Option<f64>,
    /// Records a second that groups commit and processors read.
    #[schema(required)]
    rate_out: Option<f64>,
    brokers: Vec<BrokerStats>,
    /// The latest 50 events, newest first.
    warnings: Vec<ClusterEvent>,
}

/// How many groups, processors and brokers have a fault that does not end by itself.
#[derive(Serialize, ToSchema)]
pub(crate) struct Attention {
    groups: usize,
    processors: usize,
    brokers: usize,
}

/// The statistics of a broker. Null means unknown.
#[derive(Serialize, ToSchema)]
pub(crate) struct BrokerStats {
    id: i32,
    address: String,
    #[schema(inline)]
    state: Condition,
    /// Whether the node is the active controller.
    controller: bool,
    #[schema(required)]
    started_at: Option<i64>,
    /// The number of partitions that it leads.
    leaders: usize,
    replicas: usize,
    out_of_sync_replicas: usize,
    /// The records that its out-of-sync replicas lack.
    #[schema(required)]
    lag: Option<u64>,
    /// The size of its logs.
    #[schema(required)]
    size_bytes: Option<u64>,
    /// Records written a second to the partitions that it leads.
    #[schema(required)]
    rate_in: Option<f64>,
    #[schema(required)]
    rate_out: Option<f64>,
    disks: Vec<DiskStats>,
}

/// The file system of a log directory.
#[derive(Serialize, ToSchema)]
pub(crate) struct DiskStats {
    path: String,
    offline: bool,
    #[schema(required)]
    total_bytes: Option<u64>,
    #[schema(required)]
    used_bytes: Option<u64>,
    /// Measured over the last 6 hours. Null in the first 30 minutes.
    #[schema(required)]
    growth_bytes_per_hour: Option<i64>,
    /// When it will be full at this growth. Null if not within a year.
    #[schema(required)]
    full_at: Option<i64>,
}

/// The history of the cluster's throughput and disks.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClusterHistory {
    axis: TimeAxis,
    rate_in: Points,
    rate_out: Points,
    rate_in_week_ago: Points,
    rate_out_week_ago: Points,
    size_bytes: Points,
    disks: Vec<DiskHistory>,
    /// The restarts of brokers in the range.
    events: Vec<ClusterEvent>,
}

/// The history of a log directory's file system.
#[derive(Serialize, ToSchema)]
pub(crate) struct DiskHistory {
    broker: i32,
    path: String,
    used_bytes: Points,
}

/// Get the cluster's faults, throughput, brokers and recent warnings
#[utoipa::path(
    get,
    path = "/api/v1/stats/overview",
    tag = "stats",
    operation_id = "describe_overview",
    responses((status = 200, description = "The overview", body = Overview))
)]
pub(crate) async fn overview(State(gateway): State<Gateway>) -> Result<Json<Overview>, Problem> {
    let stats = gateway.monitor.stats(false).await?;
    let now = stats.sampled_at;
    let faults = stats.faults.with_groups(&stats.groups, now);
    let subjects = |kind| {
        let lasting = faults
            .iter()
            .filter(|it| it.subject.kind == kind && it.severity != Severity::Recovering);
        lasting.map(|fault| &fault.subject.name).collect::<BTreeSet<_>>().len()
    };
    let topics = || stats.topics.by_name.values();
    Ok(Json(Overview {
        sampled_at: now,
        cluster_id: stats.cluster_id.clone(),
        attention: Attention {
            groups: lagging_groups(&stats.groups, now)
                .filter(|(_, it)| it.current.catch_up_ms().is_none())
                .count(),
            processors: subjects(SubjectKind::Processor),
            brokers: subjects(SubjectKind::Broker),
        },
        faults,
        topics: topics().filter(|it| !it.current.is_internal).count(),
        partitions: topics().map(|it| it.partitions.len()).sum(),
        under_replicated_partitions: topics().map(|it| it.current.under_replicated).sum(),
        offline_partitions: topics().map(|it| it.current.offline).sum(),
        groups: stats.groups.by_name.len(),
        processors: stats.processors.by_name.values().filter(|known| !known.is_sink).count(),
        size_bytes: known_sum(topics().map(|it| it.current.size_bytes)).unwrap_or(0),
        rate_in: stats.brokers.rate_in.rate(),
        rate_out: stats.brokers.rate_out.rate(),
        brokers: stats
            .brokers
            .by_id
            .iter()
            .map(|(id, broker)| BrokerStats::new(*id, broker, now))
            .collect(),
        warnings: warnings(&stats),
    }))
}

/// Get the history of the cluster's throughput and disks
#[utoipa::path(
    get,
    path = "/api/v1/stats/history",
    tag = "stats",
    operation_id = "describe_cluster_history",
    params(HistoryParameters),
    responses((status = 200, description = "The history", body = ClusterHistory))
)]
pub(crate) async fn history(
    State(gateway): State<Gateway>,
    Parameters(wanted): Parameters<HistoryParameters>,
) -> Result<Json<ClusterHistory>, Problem> {
    let stats = gateway.monitor.stats(wanted.fresh).await?;
    let axis = stats.axis(FINE, wanted.range.unwrap_or_default(), HistoryRange::Day);
    let brokers = &stats.brokers;
    let disks = brokers.by_id.iter().flat_map(|(id, broker)| {
        broker.disks.iter().map(|(path, disk)| DiskHistory {
            broker: *id,
            path: path.clone(),
            used_bytes: disk.used_history.points(axis),
        })
    });
    let restarts = stats
        .events
        .iter()
        .filter(|it| it.code == EventCode::BrokerStarted && it.time >= axis.start);
    Ok(Json(ClusterHistory {
        axis,
        rate_in: brokers.in_history.points(axis),
        rate_out: brokers.out_history.points(axis),
        rate_in_week_ago: brokers.in_history.points(axis.week_ago()),
        rate_out_week_ago: brokers.out_history.points(axis.week_ago()),
        size_bytes: brokers.size_history.points(axis),
        disks: disks.collect(),
        events: restarts.cloned().collect(),
    }))
}

fn warnings(stats: &Stats) -> Vec<ClusterEvent> {
    let logged = stats.brokers.by_id.values().flat_map(|it| &it.current.warnings);
    let mut events: Vec<_> = stats.events.iter().chain(logged).collect();
    events.retain(|it| it.time > stats.sampled_at - WARNING_AGE_MS_MAX);
    events.sort_by_key(|it| Reverse(it.time));
    events.into_iter().take(WARNINGS_MAX).cloned().collect()
}

impl BrokerStats {
    fn new(id: i32, broker: &Broker, now: i64) -> Self {
        let (current, load) = (&broker.current, broker.current.load);
        let is_running = matches!(current.condition, Condition::Running | Condition::CatchingUp);
        let disks = broker.disks.iter().map(|(path, disk)| DiskStats {
            path: path.clone(),
            offline: disk.current.offline,
            total_bytes: disk.current.total_bytes,
            used_bytes: disk.used_bytes(),
            growth_bytes_per_hour: disk.growth_bytes_per_hour(now),
            full_at: disk.full_at(now),
        });
        BrokerStats {
            id,
            address: current.address.clone(),
            state: current.condition,
            controller: current.is_controller,
            started_at: broker.started_at.filter(|_| is_running),
            leaders: load.leaders,
            replicas: load.replicas,
            out_of_sync_replicas: load.out_of_sync,
            lag: is_running.then_some(load.lag),
            size_bytes: is_running.then_some(load.size_bytes),
            rate_in: current.rate_in.rate(),
            rate_out: current.rate_out.rate(),
            disks: disks.collect(),
        }
    }
}

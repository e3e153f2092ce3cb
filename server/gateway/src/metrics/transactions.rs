//! The open transactions that hold partitions back, from the last sample of the cluster.

use monitor::stats::Stats;

use super::Figure;

pub(super) fn figures(stats: &Stats) -> Vec<Figure> {
    // Before the first sample, zeros would claim that nothing is held back.
    if stats.sampled_at == 0 {
        return Vec::new();
    }
    let by_partition = || stats.open_transactions.values();
    let age_ms = by_partition().flatten().filter_map(|it| it.age_ms).max();
    let hanging = by_partition().filter(|open| open.iter().any(|it| it.is_hanging()));
    vec![
        Figure::gauge(
            "millstream_cluster_transaction_held_back_partitions",
            "Partitions in which readers of committed records wait for an open transaction.",
            by_partition().len() as f64,
        ),
        Figure::gauge(
            "millstream_cluster_transaction_age_max_seconds",
            "The age of the oldest of those transactions that a coordinator knows.",
            age_ms.unwrap_or(0) as f64 / 1000.0,
        ),
        Figure::gauge(
            "millstream_cluster_transaction_hanging_partitions",
            "Partitions with an open transaction that no coordinator knows.",
            hanging.count() as f64,
        ),
    ]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use client::admin::{ActiveProducer, OpenTransaction, TransactionStatus};
    use model::{Offset, ProducerEpoch, ProducerId};
    use monitor::stats::script::{Script, partition};

    use super::*;
    use crate::metrics::tests::lines;

    fn open(status: TransactionStatus) -> OpenTransaction {
        OpenTransaction {
            partition: partition(),
            first_offset: Offset::ZERO,
            producer: ActiveProducer {
                id: ProducerId::new(7),
                epoch: ProducerEpoch::ZERO,
                last_sequence: None,
                last_timestamp: None,
                coordinator_epoch: None,
                open_since: Some(Offset::ZERO),
            },
            status,
        }
    }

    fn aged(seconds: u64) -> OpenTransaction {
        open(TransactionStatus::Coordinated {
            transactional_id: None,
            age: Duration::from_secs(seconds),
            timeout: Duration::ZERO,
        })
    }

    #[test]
    fn the_metrics_follow_the_open_transactions_of_each_sample() {
        let mut script = Script::new();
        for (transactions, [age, hanging, held_back]) in [
            (vec![aged(3), aged(90)], [90, 0, 1]),
            (vec![aged(3), open(TransactionStatus::Hanging)], [3, 1, 1]),
            (Vec::new(), [0, 0, 0]),
        ] {
            let mut sample = script.sample();
            sample.state.open_transactions = transactions;
            script.observe(&sample);
            let expected = [
                format!("millstream_cluster_transaction_age_max_seconds {age}"),
                format!("millstream_cluster_transaction_hanging_partitions {hanging}"),
                format!("millstream_cluster_transaction_held_back_partitions {held_back}"),
            ];
            assert_eq!(lines(figures(&script.stats)), expected);
        }
    }
}

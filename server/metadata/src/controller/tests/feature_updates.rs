//! UpdateFeatures.

use protocol::internal_records::metadata::FeatureLevelRecord;
use protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};

use super::configs::{DELETE, SET, alter};
use super::transactions::{current, outdated, start};
use super::*;

const UP: i8 = 1;
const DOWN: i8 = 2;
const UNSAFE_DOWN: i8 = 3;
const TRANSACTION: &str = FeaturesImage::TRANSACTION;
const ELIGIBLE: &str = FeaturesImage::ELIGIBLE_LEADER_REPLICAS;
const METADATA: &str = MetadataVersion::FEATURE;
const MINIMUM: &str = "min.insync.replicas";

fn request(updates: &[(&str, i16, i8)]) -> UpdateFeaturesRequest {
    let update = |(feature, level, upgrade_type): &(&str, i16, i8)| FeatureUpdateKey {
        feature: (*feature).into(),
        max_version_level: *level,
        upgrade_type: *upgrade_type,
        ..FeatureUpdateKey::default()
    };
    UpdateFeaturesRequest {
        feature_updates: updates.iter().map(update).collect(),
        ..UpdateFeaturesRequest::default()
    }
}

fn update(cluster: &mut Cluster, updates: &[(&str, i16, i8)]) {
    let updated = cluster.op(|controller, _| controller.update_features(&request(updates), &[]));
    assert_eq!(updated.unwrap().results.len(), updates.len());
}

#[track_caller]
fn assert_refused(cluster: &Cluster, updates: &[(&str, i16, i8)], cause: &str) {
    let refusal = cluster.controller.update_features(&request(updates), &[]).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::InvalidUpdateVersion);
    assert!(refusal.to_string().contains(cause), "{refusal}");
}

fn level_record(name: &str, feature_level: i16) -> MetadataRecord {
    MetadataRecord::from(FeatureLevelRecord {
        name: name.into(),
        feature_level,
        ..FeatureLevelRecord::default()
    })
}

/// A cluster that Kafka formatted with other levels.
fn formatted_with(levels: &[(&str, i16)]) -> Cluster {
    let mut cluster = Cluster::founded();
    cluster.append(Outcome {
        records: levels.iter().map(|(name, level)| level_record(name, *level)).collect(),
        response: (),
    });
    cluster
}

#[test]
fn the_transaction_version_rises_once_every_broker_supports_it() {
    let mut cluster = formatted_with(&[(TRANSACTION, 0)]);
    start(&mut cluster, &outdated(4, 1));
    cluster.fence(4);
    assert_refused(
        &cluster,
        &[(TRANSACTION, 2, UP)],
        "The update failed for all features since the following feature had an error: Invalid update version 2 for \
         feature transaction.version. Broker 4 does not support this feature.",
    );
    start(&mut cluster, &current(4, 2));
    for (level, upgrade_type) in [(2, UP), (2, UP), (1, DOWN), (0, UNSAFE_DOWN), (1, UP)] {
        update(&mut cluster, &[(TRANSACTION, level, upgrade_type)]);
        assert_eq!(cluster.image().features.level(TRANSACTION), level);
    }
}

#[test]
fn validation_writes_nothing() {
    let cluster = Cluster::with_brokers(1);
    for (validate_only, records) in [(true, vec![]), (false, vec![level_record(TRANSACTION, 1)])] {
        let request = UpdateFeaturesRequest {
            validate_only,
            ..request(&[(TRANSACTION, 1, DOWN)])
        };
        assert_eq!(
            cluster.controller.update_features(&request, &[]).unwrap().records,
            records
        );
    }
}

#[test]
fn one_invalid_update_fails_the_request_with_its_cause() {
    let mut cluster = formatted_with(&[(TRANSACTION, 1), (FeaturesImage::STREAMS, 0)]);
    start(&mut cluster, &current(0, 1));
    for (invalid, cause) in [
        ((TRANSACTION, 2, 0), "does not support the given upgrade type"),
        ((TRANSACTION, -1, DOWN), "cannot be less than 0"),
        ((TRANSACTION, 3, UP), "Local controller 1 only supports versions 0-2"),
        ((TRANSACTION, 0, UP), "without setting the upgrade type"),
        ((TRANSACTION, 2, DOWN), "Can't downgrade to a newer version."),
        (("other", 1, UP), "Local controller 1 does not support this feature."),
        (("other", 0, DOWN), "Feature other not found."),
        (
            (FeaturesImage::STREAMS, 1, UP),
            "Broker 0 does not support this feature.",
        ),
        (
            (FeaturesImage::KRAFT, 0, DOWN),
            "Can't downgrade the version of this feature.",
        ),
        ((ELIGIBLE, 0, DOWN), "needs this feature"),
        ((METADATA, 34, UP), "only supports versions 7-33"),
        ((METADATA, 32, DOWN), "from 33 to 32. Refusing to perform"),
        (
            (METADATA, 32, UNSAFE_DOWN),
            "Unsafe metadata downgrade is not supported",
        ),
    ] {
        assert_refused(&cluster, &[(FeaturesImage::SHARE, 0, DOWN), invalid], cause);
    }
    update(
        &mut cluster,
        &[(FeaturesImage::SHARE, 0, DOWN), (FeaturesImage::KRAFT, 1, UP)],
    );
    assert_eq!(cluster.image().features.level(FeaturesImage::SHARE), 0);
    assert_eq!(
        cluster.image().features.level(FeaturesImage::KRAFT),
        0,
        "it has no feature record"
    );
    cluster.controller.options.kraft_version = 0;
    assert_refused(&cluster, &[(FeaturesImage::KRAFT, 1, UP)], "controller.quorum.voters");
}

#[test]
fn an_error_does_not_repeat_a_long_name() {
    let name = "x".repeat(30_000);
    let refused = Cluster::founded()
        .controller
        .update_features(&request(&[(name.as_str(), 0, DOWN)]), &[]);
    assert!(refused.unwrap_err().to_string().len() < 1000);
}

#[test]
fn every_voter_must_be_registered_and_support_the_level() {
    let mut cluster = formatted_with(&[(TRANSACTION, 0)]);
    let refusal = |cluster: &Cluster| {
        let voters = [1, 2].map(BrokerId::new);
        let refused = cluster
            .controller
            .update_features(&request(&[(TRANSACTION, 2, UP)]), &voters);
        refused.unwrap_err().to_string()
    };
    assert!(refusal(&cluster).contains("controller 2 has not registered"));
    let registration = ControllerRegistrationRequest {
        controller_id: 2,
        ..ControllerRegistrationRequest::default()
    };
    cluster
        .op(|controller, _| controller.register_controller(&registration))
        .unwrap();
    assert!(refusal(&cluster).contains("Controller 2 does not support this feature."));
}

#[test]
fn the_metadata_version_rises_and_falls_only_where_no_record_changes() {
    let mut cluster = formatted_with(&[(ELIGIBLE, 0), (METADATA, 21)]);
    cluster.join(0);
    for (level, upgrade_type) in [(29, UP), (23, DOWN)] {
        update(&mut cluster, &[(METADATA, level, upgrade_type)]);
        assert_eq!(cluster.image().features.level(METADATA), level);
    }
    assert_refused(&cluster, &[(METADATA, 22, DOWN)], "might delete metadata");
    assert_refused(
        &formatted_with(&[(ELIGIBLE, 0), (METADATA, 16)]),
        &[(METADATA, 33, UP)],
        "below 17",
    );
}

#[test]
fn eligible_leader_replicas_begin_with_one_minimum_and_a_leader_for_every_partition() {
    let mut cluster = formatted_with(&[(ELIGIBLE, 0), (METADATA, 21)]);
    cluster.join(0);
    cluster.create(vec![topic("t", 1, 1)]);
    assert_eq!(alter(&mut cluster, (4, ""), DELETE, MINIMUM, None).0, ErrorCode::None);
    assert_eq!(
        alter(&mut cluster, (4, "0"), SET, MINIMUM, Some("3")).0,
        ErrorCode::None
    );
    assert_refused(&cluster, &[(ELIGIBLE, 1, UP)], "depends on metadata.version level 23");
    let both = [(ELIGIBLE, 1, UP), (METADATA, 33, UP)];
    cluster.fence(0);
    assert_refused(&cluster, &both, "Topic t has a partition without a leader");
    cluster.unfence(0);
    let written = cluster.log.len();
    update(&mut cluster, &both);
    assert_eq!(
        cluster.log[written..],
        [
            level_record(METADATA, 33),
            ConfigResource::all_brokers().record(MINIMUM.into(), Some("1".into())),
            ConfigResource::broker("0".into()).record(MINIMUM.into(), None),
            level_record(ELIGIBLE, 1),
        ]
    );
}

//! The requests of an archive, against both kinds of store.

use std::os::unix::fs::PermissionsExt;

use archive::{Condition, Store, Version};
use hyper::Method;

use super::*;

async fn create(bucket: &Bucket, name: &str, content: &'static str) -> Version {
    let written = Store::put(bucket, name, content.into(), Condition::Absent).await;
    written.unwrap().unwrap()
}

async fn replace(bucket: &Bucket, name: &str, content: impl Into<Bytes>, version: &Version) -> Option<Version> {
    let written = Store::put(bucket, name, content.into(), Condition::Is(version.clone())).await;
    written.unwrap()
}

async fn listed(bucket: &Bucket, folder: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut note = |name: &str, size: u64| lines.push(format!("{name} {size}"));
    bucket.list(folder, &mut note).await.unwrap();
    lines.sort();
    lines
}

#[tokio::test]
async fn a_write_takes_effect_only_if_its_condition_holds() {
    let directory = TempDir::new().unwrap();
    for bucket in both_kinds(&directory).await {
        let first = create(&bucket, "logs/a/manifest", "one").await;
        let again = Store::put(&bucket, "logs/a/manifest", "other".into(), Condition::Absent).await;
        assert_eq!(again, Ok(None));

        let second = replace(&bucket, "logs/a/manifest", "two", &first).await.unwrap();
        assert_eq!(replace(&bucket, "logs/a/manifest", "stale", &first).await, None);
        let object = bucket.get("logs/a/manifest").await.unwrap().unwrap();
        assert_eq!((object.content, &object.version), ("two".into(), &second));

        assert_eq!(replace(&bucket, "logs/b/manifest", "new", &second).await, None);
        assert_eq!(bucket.get("logs/b/manifest").await, Ok(None));
        assert!(bucket.get("../outside").await.is_err());
    }
}

#[tokio::test]
async fn one_of_several_rivals_replaces_a_version() {
    let directory = TempDir::new().unwrap();
    for bucket in both_kinds(&directory).await.map(Arc::new) {
        let mut version = create(&bucket, "manifest", "first").await;

        for round in 0..10 {
            let mut rivals = JoinSet::new();
            for number in 0..8 {
                let bucket = bucket.clone();
                let version = version.clone();
                rivals.spawn(async move { replace(&bucket, "manifest", format!("{round} {number}"), &version).await });
            }

            let winners = Vec::from_iter(rivals.join_all().await.into_iter().flatten());
            version = bucket.get("manifest").await.unwrap().unwrap().version;
            assert_eq!(winners, [version.clone()]);
        }
    }
}

#[tokio::test]
async fn a_listing_has_every_object_below_its_folder_until_it_is_deleted() {
    let directory = TempDir::new().unwrap();
    for bucket in both_kinds(&directory).await {
        let names = ["logs/a/0/x", "logs/a/0/y", "logs/a/1/x", "logs/b/0/x", "logs/z"];
        for name in names.into_iter().chain(["logs2/x", "owner"]) {
            create(&bucket, name, "abc").await;
        }
        assert_eq!(listed(&bucket, "logs").await, names.map(|name| format!("{name} 3")));
        assert_eq!(listed(&bucket, "points").await, [""; 0]);

        for name in ["logs/a/0/x", "logs/a/1/x", "logs/a/1/x", "logs/b/0/x", "owner"] {
            bucket.delete(name).await.unwrap();
        }
        assert_eq!(listed(&bucket, "logs").await, ["logs/a/0/y 3", "logs/z 3"]);
    }

    let has = |folder: &str| directory.path().join("new/lake").join(folder).exists();
    assert_eq!([has("logs/a/0"), has("logs/a/1"), has("logs/b")], [true, false, false]);
}

#[tokio::test]
async fn a_deletion_does_not_take_the_folder_of_a_writer() {
    let directory = TempDir::new().unwrap();
    let bucket = in_directory(directory.path());
    let churn = async |name: &str| {
        for _ in 0..100 {
            create(&bucket, name, "x").await;
            assert!(bucket.get(name).await.unwrap().is_some());
            bucket.delete(name).await.unwrap();
        }
    };
    futures_util::future::join(churn("logs/a/0/x"), churn("logs/a/0/y")).await;
}

#[tokio::test]
async fn a_missing_bucket_or_directory_is_not_an_empty_archive() {
    let directory = TempDir::new().unwrap();
    let mock = Mock::start().await;
    let missing = || response(404, "<Error><Code>NoSuchBucket</Code></Error>");
    mock.state().answers.extend([missing(), missing(), missing()]);

    for bucket in [in_directory(&directory.path().join("unmounted")), in_s3(&mock)] {
        assert!(bucket.get("owner").await.is_err());
        assert!(bucket.list("points", &mut |_, _| {}).await.is_err());
        assert!(bucket.delete("owner").await.is_err());
    }
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn other_users_can_read_the_files_of_a_sink_but_not_those_of_an_archive() {
    let directory = TempDir::new().unwrap();
    let bucket = in_directory(directory.path());
    let mode_of = |name| fs::metadata(directory.path().join(name)).unwrap().permissions().mode();
    fs::write(directory.path().join("plain"), "").unwrap();

    let of_sink = ObjectName::new("orders.jsonl").unwrap();
    bucket.create(&of_sink, Bytes::new()).await.unwrap();
    assert_eq!(mode_of("orders.jsonl"), mode_of("plain"));

    let version = create(&bucket, "points/a", "secret").await;
    assert_eq!(mode_of("points/a"), mode_of("plain") & !0o007);
    replace(&bucket, "points/a", "another", &version).await.unwrap();
    assert_eq!(mode_of("points/a"), mode_of("plain") & !0o007);
}

#[tokio::test]
async fn reading_writes_nothing() {
    let directory = TempDir::new().unwrap();
    let mock = Mock::start().await;
    for bucket in [in_directory(directory.path()), in_s3(&mock)] {
        assert_eq!(bucket.get("points/a/complete").await, Ok(None));
        assert_eq!(listed(&bucket, "points").await, [""; 0]);
    }

    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    assert!(
        mock.state()
            .requests
            .iter()
            .all(|request| request.method == Method::GET)
    );
}

#[tokio::test]
async fn a_store_that_ignores_either_condition_gets_no_archive() {
    for (ignores_versions, error) in [(false, Error::IgnoresCondition), (true, Error::IgnoresVersion)] {
        let mock = Mock::start().await;
        mock.state().ignores_conditions = !ignores_versions;
        mock.state().ignores_versions = ignores_versions;
        let bucket = in_s3(&mock);

        let written = Store::put(&bucket, "owner", "x".into(), Condition::Absent).await;
        assert_eq!(written, Err(error.into()));
        assert!(!mock.state().objects.contains_key("/lake/shop/owner"));
        // A sink replaces nothing.
        assert_eq!(bucket.check().await.is_ok(), ignores_versions);
    }
}

#[tokio::test]
async fn a_conflict_is_retried_and_never_taken_for_another_version() {
    let mock = Mock::start().await;
    let bucket = in_s3(&mock);
    let first = create(&bucket, "manifest", "one").await;

    mock.state().answers.extend((0..4).map(|_| response(409, "")));
    let refused = Store::put(&bucket, "manifest", "two".into(), Condition::Is(first.clone())).await;
    assert!(refused.unwrap_err().0.ends_with("409"));
    assert!(replace(&bucket, "manifest", "two", &first).await.is_some());
}

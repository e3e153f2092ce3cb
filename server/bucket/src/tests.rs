//! One suite for both kinds of store, and what only one of them can get wrong. Every address is that of a mock on loopback.

mod archive_store;
mod mock;

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use client::Connector;
use object_store::aws::AmazonS3Builder;
use object_store::{GetOptions, ObjectStore};
use tempfile::TempDir;
use tokio::task::JoinSet;

use self::mock::{Mock, response};
use crate::directory::{DRAFT_AGE_MAX, DRAFTS, draft_prefix};
use crate::origin::Origin;
use crate::transport::Transport;
use crate::{Bucket, Creation, Error, ObjectName, Settings};

const TOKEN: &str = "token-of-the-session";

fn open(pairs: &[(&str, &str)]) -> Result<Bucket, Error> {
    Bucket::new(Settings::read(pairs.iter().copied()).unwrap(), Connector::default())
}

fn in_directory(root: &Path) -> Bucket {
    open(&[("url", &format!("file://{}", root.display()))]).unwrap()
}

fn in_s3(mock: &Mock) -> Bucket {
    let pairs = [
        ("url", "s3://lake/shop"),
        ("endpoint", &mock.url),
        ("region", "eu-west-1"),
        ("access.key.id", "AKID"),
        ("secret.access.key", "hunter2"),
        ("session.token", TOKEN),
    ];
    open(&pairs).unwrap()
}

fn with_web_identity(s3: &Mock, sts: &Mock, token_file: &Path) -> Result<Bucket, Error> {
    open(&[
        ("url", "s3://lake"),
        ("endpoint", &s3.url),
        ("credentials", "web_identity"),
        ("role.arn", "writer"),
        ("web.identity.token.file", token_file.to_str().unwrap()),
        ("sts.endpoint", &sts.url),
    ])
}

async fn both_kinds(directory: &TempDir) -> [Bucket; 2] {
    [
        in_directory(&directory.path().join("new/lake")),
        in_s3(&Mock::start().await),
    ]
}

fn name(text: &str) -> ObjectName {
    ObjectName::new(text).unwrap()
}

#[tokio::test]
async fn an_object_is_created_once_and_never_replaced() {
    let directory = TempDir::new().unwrap();
    for bucket in both_kinds(&directory).await {
        let name = name("orders/date=2026-01-31/a.jsonl.gz");
        let content = Bytes::from(vec![7; 3 << 20]);
        assert!(bucket.read(&name).await.is_err());

        assert_eq!(bucket.create(&name, content.clone()).await, Ok(Creation::Created));
        assert_eq!(bucket.create(&name, "other".into()).await, Ok(Creation::Exists));
        assert_eq!(bucket.check().await, Ok(()));
        assert!(bucket.read(&name).await == Ok(content));
    }
}

#[tokio::test]
async fn one_of_several_rivals_creates_the_object() {
    let directory = TempDir::new().unwrap();
    for bucket in both_kinds(&directory).await.map(Arc::new) {
        let mut rivals = JoinSet::new();
        for number in 0..8 {
            let bucket = bucket.clone();
            let content = Bytes::from(vec![number; 1000]);
            rivals.spawn(async move { (bucket.create(&name("a/b"), content.clone()).await.unwrap(), content) });
        }

        let mut outcomes = rivals.join_all().await;
        outcomes.retain(|(creation, _)| *creation == Creation::Created);
        assert_eq!(
            outcomes,
            [(Creation::Created, bucket.read(&name("a/b")).await.unwrap())]
        );
    }
}

#[tokio::test]
async fn the_drafts_of_dead_writers_are_removed() {
    let directory = TempDir::new().unwrap();
    let drafts = directory.path().join(DRAFTS);
    fs::create_dir(&drafts).unwrap();
    let leave = |object| drafts.join(format!("{}1.draft", draft_prefix(&name(object))));
    for object in ["repeated", "in-progress"] {
        fs::write(leave(object), "half").unwrap();
    }
    let old = File::create(leave("abandoned")).unwrap();
    old.set_modified(SystemTime::now() - 2 * DRAFT_AGE_MAX).unwrap();

    let bucket = in_directory(directory.path());
    bucket.create(&name("repeated"), "whole".into()).await.unwrap();

    let left = Vec::from_iter(fs::read_dir(&drafts).unwrap().map(|entry| entry.unwrap().path()));
    assert_eq!(left, [leave("in-progress")]);
    assert_eq!(fs::read(directory.path().join("repeated")).unwrap(), b"whole");
}

#[tokio::test]
async fn no_symbolic_link_leads_out_of_a_directory() {
    let outside = TempDir::new().unwrap();
    let old = outside.path().join("old.draft");
    let long_ago = SystemTime::now() - 2 * DRAFT_AGE_MAX;
    File::create(&old).unwrap().set_modified(long_ago).unwrap();

    for (link, target, object) in [
        (DRAFTS, outside.path(), "a"),
        ("folder", outside.path(), "folder/old.draft"),
        ("file", &old, "file"),
    ] {
        let directory = TempDir::new().unwrap();
        std::os::unix::fs::symlink(target, directory.path().join(link)).unwrap();
        let bucket = in_directory(directory.path());

        assert!(bucket.create(&name(object), "x".into()).await.is_err(), "{link}");
        assert!(bucket.read(&name(object)).await.is_err(), "{link}");
    }
    assert_eq!(
        (
            fs::read_dir(outside.path()).unwrap().count(),
            fs::read(old).unwrap().len()
        ),
        (1, 0)
    );
}

#[tokio::test]
async fn a_directory_with_the_name_is_no_object() {
    let directory = TempDir::new().unwrap();
    fs::create_dir(directory.path().join("a")).unwrap();

    let created = in_directory(directory.path()).create(&name("a"), "x".into()).await;
    assert!(matches!(created, Err(Error::File { .. })), "{created:?}");
}

#[tokio::test]
async fn a_request_is_signed_and_stays_below_the_url() {
    let mock = Mock::start().await;
    in_s3(&mock).create(&name("day=1/a"), "x".into()).await.unwrap();

    let request = mock.state().requests.pop().unwrap();
    let header = |name: &str| request.headers[name].to_str().unwrap();
    assert_eq!(request.uri, "/lake/shop/day%3D1/a");
    assert_eq!(format!("http://{}", header("host")), mock.url);
    assert_eq!((header("if-none-match"), header("x-amz-security-token")), ("*", TOKEN));
    assert!(header("authorization").contains("/eu-west-1/s3/aws4_request"));
}

#[tokio::test]
async fn a_store_that_ignores_the_condition_gets_no_object() {
    let mock = Mock::start().await;
    mock.state().ignores_conditions = true;

    let created = in_s3(&mock).create(&name("a"), "x".into()).await;
    assert_eq!(created, Err(Error::IgnoresCondition));
    assert!(!mock.state().objects.contains_key("/lake/shop/a"));
}

#[tokio::test]
async fn a_conflict_is_retried_and_never_taken_for_an_existing_object() {
    let mock = Mock::start().await;
    let bucket = in_s3(&mock);
    bucket.check().await.unwrap();

    mock.state().answers.extend((0..4).map(|_| response(409, "")));
    let refused = bucket.create(&name("a"), "x".into()).await;
    assert_eq!(refused.unwrap_err().status(), Some(409));
    assert_eq!(bucket.create(&name("a"), "x".into()).await, Ok(Creation::Created));
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    let mock = Mock::start().await;
    let other = Mock::start().await;
    let mut redirect = response(307, "");
    redirect.headers_mut().insert("location", other.url.parse().unwrap());
    mock.state().answers.push_back(redirect);

    assert_eq!(in_s3(&mock).check().await.unwrap_err().status(), Some(307));
    assert_eq!(other.state().connections, 0);
}

#[tokio::test]
async fn the_transport_refuses_the_librarys_search_for_credentials() {
    let mock = Mock::start().await;
    let metadata_service = Mock::start().await;
    let transport = Transport {
        origins: vec![Origin::parse(&mock.url).unwrap()],
        secure: Connector::default(),
    };
    let without_credentials = AmazonS3Builder::new()
        .with_http_connector(transport)
        .with_endpoint(&mock.url)
        .with_bucket_name("lake")
        .with_metadata_endpoint(&metadata_service.url);

    let store = without_credentials.build().unwrap();
    let error = store.get_opts(&"a".into(), GetOptions::default()).await.unwrap_err();
    assert!(error.to_string().contains(&Error::OtherAddress.to_string()), "{error}");
    assert_eq!(metadata_service.state().connections, 0);
}

#[tokio::test]
async fn an_error_has_the_code_of_an_answer_and_nothing_else_of_it() {
    let mock = Mock::start().await;
    for (code, shown) in [("AccessDenied", " AccessDenied"), (TOKEN, ""), ("AKID", "")] {
        let body = format!("<Error><Code>{code}</Code><Message>{TOKEN}</Message></Error>");
        mock.state().answers.push_back(response(403, body));

        let error = in_s3(&mock).check().await.unwrap_err();
        assert_eq!(error.to_string(), format!("{} answers 403{shown}", mock.url));
    }
}

#[tokio::test]
async fn a_web_identity_is_exchanged_for_keys_which_are_renewed() {
    let keys = |id: &str, expiration: &str| {
        let body = format!(
            "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>{id}</AccessKeyId>\
             <SecretAccessKey>hunter2</SecretAccessKey><SessionToken>{TOKEN}</SessionToken><Expiration>{expiration}</Expiration>\
             </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
        );
        response(200, body)
    };
    let s3 = Mock::start().await;
    let sts = Mock::start().await;
    let directory = TempDir::new().unwrap();
    let token_file = directory.path().join("token");

    let error = with_web_identity(&s3, &sts, &token_file).err().unwrap();
    assert!(error.to_string().contains("web.identity.token.file"), "{error}");
    fs::write(&token_file, "identity").unwrap();
    let bucket = with_web_identity(&s3, &sts, &token_file).unwrap();

    sts.state().answers.extend([
        keys("BROKEN", "hunter2"),
        keys("EXPIRED", "2001-01-01T00:00:00Z"),
        keys("CURRENT", "2101-01-01T00:00:00Z"),
    ]);
    assert_eq!(bucket.check().await, Err(Error::InvalidAnswer));
    assert_eq!(bucket.check().await, Ok(()));

    let asked = std::mem::take(&mut sts.state().requests);
    assert_eq!(asked.len(), 3);
    assert!(asked[0].uri.query().unwrap().ends_with("WebIdentityToken=identity"));
    let last = s3.state().requests.pop().unwrap();
    assert!(
        last.headers["authorization"]
            .to_str()
            .unwrap()
            .contains("Credential=CURRENT/")
    );
}

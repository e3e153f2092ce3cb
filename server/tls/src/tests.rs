//! Handshakes with certificates of our own authority. `tests/cluster/security` tries the stores of keytool and OpenSSL.

use std::time::{SystemTime, UNIX_EPOCH};

use config::security::{ClientAuth, Source, Store, TlsSettings};
use model::{Secret, Timestamp};
use proptest::prelude::*;
use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth as ForClients, ServerAuth as ForServers};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::authority::Authority;
use crate::{Tls, Usage, jks, store};

fn days_ago(days: i64) -> Timestamp {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp::from_millis(now.as_millis() as i64 - days * 86_400_000)
}

fn inline(text: &str) -> Option<Store> {
    Some(Store {
        sources: vec![("key", Source::Text(Secret::new(text)))],
        ..Store::default()
    })
}

fn settings(own: &Secret, trusted: &str) -> TlsSettings {
    TlsSettings {
        key_store: inline(own.expose()),
        trust_store: inline(trusted),
        client_auth: ClientAuth::Required,
        ..TlsSettings::default()
    }
}

fn issue(authority: &Authority, name: &str, age_days: i64) -> Secret {
    authority
        .issue(name, &["localhost".to_owned()], days_ago(age_days))
        .unwrap()
}

/// The subject that the server sees, or the errors of both sides.
async fn handshake(server: &Tls, client: &TlsSettings, host: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (client, accepted) = (Tls::load(client).unwrap(), listener.accept().await.unwrap().0);
    match tokio::join!(server.accept(accepted), client.connect(stream, host)) {
        (Ok(socket), Ok(_)) => socket.peer_subject().unwrap(),
        (accepted, connected) => format!("{:?} {:?}", accepted.err(), connected.err()),
    }
}

#[tokio::test]
async fn both_sides_check_the_issuer_and_the_time_and_the_client_checks_the_host() {
    let [ours, other] = ["ours", "other"].map(|name| Authority::new(name, days_ago(0)).unwrap());
    let ours = Authority::open(ours.certificate(), &ours.key()).unwrap();
    let server = Tls::load(&settings(&issue(&ours, "node", 0), ours.certificate())).unwrap();
    for has_tls_13 in [true, false] {
        for (own, trusted, host, expected) in [
            (issue(&ours, " a,b", 0), &ours, "localhost", r"CN=\ a\,b"),
            (issue(&ours, "ada", 0), &ours, "node", "not valid for name"),
            (issue(&ours, "ada", 0), &other, "localhost", "UnknownIssuer"),
            (issue(&other, "ada", 0), &ours, "localhost", "UnknownIssuer"),
            (issue(&ours, "ada", 731), &ours, "localhost", "certificate expired"),
        ] {
            let client = TlsSettings {
                has_tls_13,
                ..settings(&own, trusted.certificate())
            };
            let outcome = handshake(&server, &client, host).await;
            assert!(outcome.contains(expected), "{outcome}");
        }
    }
}

#[tokio::test]
async fn messages_of_any_size_arrive_whole_and_then_the_end() {
    let authority = Authority::new("ours", days_ago(0)).unwrap();
    let tls = Tls::load(&settings(&issue(&authority, "node", 0), authority.certificate())).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let accepted = listener.accept().await.unwrap().0;
    let (mut server, mut client) = tokio::try_join!(tls.accept(accepted), tls.connect(stream, "localhost")).unwrap();
    // With the 22 bytes of TLS, 4,074 bytes just fill the first read.
    let sizes = [1, 4074, 1, 4075, 8192, 20_000, 70_000, 3_000_000, 1];
    for (size, piece) in sizes.into_iter().flat_map(|size| [(size, size), (size, 1000)]) {
        let (sent, mut received) = (Vec::from_iter((0..size).map(|it| (it % 251) as u8)), vec![0; size]);
        let write = async {
            for bytes in sent.chunks(piece) {
                client.write_all(bytes).await.and(client.flush().await)?;
                tokio::task::yield_now().await;
            }
            std::io::Result::Ok(())
        };
        let read = async {
            let mut count = 0;
            while count < size {
                server.expect_bytes(size - count);
                count += server.read(&mut received[count..]).await?;
            }
            Ok(())
        };
        tokio::try_join!(write, read).unwrap();
        assert!(received == sent, "{size} bytes");
    }
    server.expect_bytes(100_000);
    let mut rest = [0];
    assert_eq!(
        tokio::try_join!(server.read(&mut rest), client.shutdown()).unwrap().0,
        0
    );
}

#[tokio::test]
async fn a_bad_store_changes_nothing() {
    let authority = Authority::new("ours", days_ago(0)).unwrap();
    let [old, new] = [10, 0].map(|age| settings(&issue(&authority, "node", age), authority.certificate()));
    let server = Tls::load(&old).unwrap();
    let (expiry, mut bad) = (end_of(&server), old.clone());
    bad.key_store = inline(&format!(
        "{}{}",
        Authority::new("x", days_ago(0)).unwrap().key().expose(),
        authority.certificate()
    ));
    assert!(
        server
            .reload(Some(&bad), &between_nodes())
            .unwrap_err()
            .to_string()
            .contains("no certificate for its private key")
    );
    assert_eq!(
        (server.reload(None, &between_nodes()), end_of(&server)),
        (Ok(false), expiry)
    );
    assert_eq!(handshake(&server, &old, "localhost").await, "CN=node");
    assert!(server.reload(Some(&new), &between_nodes()).unwrap() && end_of(&server) > expiry);
}

fn between_nodes() -> Usage<'static> {
    Usage {
        is_served: true,
        is_between_nodes: true,
        hosts: vec!["localhost".to_owned()],
        has_node_rights: &|subject| subject == "CN=node",
    }
}

fn issue_for(authority: &Authority, purposes: Vec<ExtendedKeyUsagePurpose>) -> Secret {
    let hosts = ["localhost".to_owned()];
    authority.issue_for(purposes, "node", &hosts, days_ago(0)).unwrap()
}

#[test]
fn a_renewal_that_would_break_the_next_connection_is_refused() {
    let [ours, other] = ["ours", "other"].map(|name| Authority::new(name, days_ago(0)).unwrap());
    let elsewhere = ours.issue("node", &["elsewhere".to_owned()], days_ago(0)).unwrap();
    let tls = Tls::load(&settings(&issue(&ours, "node", 10), ours.certificate())).unwrap();
    let expiry = end_of(&tls);

    for (own, trusted, reason) in [
        (issue_for(&ours, vec![ForServers]), &ours, "clientAuth"),
        (issue_for(&ours, vec![ForClients]), &ours, "serverAuth"),
        (issue(&ours, "node", 731), &ours, "has expired"),
        (issue(&ours, "node", -2), &ours, "not valid yet"),
        (issue(&other, "node", 0), &ours, "trust store"),
        (issue(&ours, "node", 0), &other, "trust store"),
        (elsewhere, &ours, "advertised host localhost"),
        (issue(&ours, "renamed", 0), &ours, "super.users"),
    ] {
        let renewed = settings(&own, trusted.certificate());
        let error = tls.reload(Some(&renewed), &between_nodes()).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
        assert_eq!(end_of(&tls), expiry);
    }

    let moved = settings(&issue(&other, "node", 0), other.certificate());
    assert_eq!(tls.try_reload(Some(&moved), &between_nodes()), Ok(()));
    assert_eq!(end_of(&tls), expiry);
    assert_eq!(tls.reload(Some(&moved), &between_nodes()), Ok(true));
}

#[test]
fn a_renewal_may_lack_what_is_not_needed_or_was_missing_before() {
    let [ours, other] = ["ours", "other"].map(|name| Authority::new(name, days_ago(0)).unwrap());
    let for_clients_only = Usage {
        is_between_nodes: false,
        ..between_nodes()
    };

    for (old, new, usage) in [
        (
            issue(&ours, "node", 0),
            issue_for(&other, vec![ForServers]),
            for_clients_only,
        ),
        (issue(&other, "a", 10), issue(&other, "b", 0), between_nodes()),
        (issue(&ours, "node", 731), issue(&ours, "node", 0), between_nodes()),
    ] {
        let tls = Tls::load(&settings(&old, ours.certificate())).unwrap();
        assert_eq!(tls.reload(Some(&settings(&new, ours.certificate())), &usage), Ok(true));
    }
}

#[tokio::test]
async fn a_node_that_only_connects_needs_client_auth_once_a_server_has_asked_for_it() {
    let authority = Authority::new("ours", days_ago(0)).unwrap();
    let outgoing = |own: &Secret| TlsSettings {
        client_auth: ClientAuth::None,
        ..settings(own, authority.certificate())
    };
    let usage = Usage {
        is_served: false,
        ..between_nodes()
    };
    let client = Tls::load(&outgoing(&issue(&authority, "node", 0))).unwrap();
    let renewed = outgoing(&issue_for(&authority, vec![ForServers]));
    assert_eq!(client.try_reload(Some(&renewed), &usage), Ok(()));

    let server = Tls::load(&settings(&issue(&authority, "node", 0), authority.certificate())).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let accepted = listener.accept().await.unwrap().0;
    tokio::try_join!(server.accept(accepted), client.connect(stream, "localhost")).unwrap();

    let error = client.try_reload(Some(&renewed), &usage).unwrap_err();
    assert!(error.to_string().contains("clientAuth"), "{error}");
}

proptest! {
    #[test]
    fn no_store_causes_a_panic(
        start in prop::sample::select(vec![jks::MAGIC.to_vec(), b"\x30\x82".to_vec(), b"-----BEGIN ENCRYPTED PRIVATE KEY-----".to_vec()]),
        rest in prop::collection::vec(prop_oneof![0..3_u8, any::<u8>()], 0..80),
    ) {
        let decoded = store::decode(&inline("").unwrap(), &[[&start[..], &rest, b"-----END "].concat()], true);
        prop_assert!(decoded.is_err() || decoded.is_ok_and(|it| it.keys.is_empty()));
    }
}

fn end_of(tls: &Tls) -> Timestamp {
    tls.validity().unwrap().end
}

#[test]
fn an_authority_is_ending_90_days_early_until_it_is_renewed() {
    let old = Authority::new("ours", days_ago(3600)).unwrap();
    let (own, old_certificate) = (issue(&old, "node", 0), old.certificate().to_owned());
    let unrelated = Authority::new("other", days_ago(4000)).unwrap();
    assert!(old.needs_renewal(days_ago(0)) && !old.needs_renewal(days_ago(700)));
    let new = old.renewed(days_ago(0)).unwrap();

    for (trusted, is_ending) in [
        (vec![&*old_certificate], Some(true)),
        (vec![new.certificate(), &old_certificate], Some(false)),
        (vec![unrelated.certificate(), new.certificate()], Some(false)),
        (vec![unrelated.certificate()], None),
    ] {
        let validity = Tls::load(&settings(&own, &trusted.concat()))
            .unwrap()
            .authority_validity();
        assert_eq!(
            validity.map(|validity| validity.is_ending_for_authority(days_ago(0))),
            is_ending
        );
    }
}

#[test]
fn a_certificate_is_ending_in_its_last_tenth_but_at_most_14_days_early() {
    let day = |number: i64| Timestamp::from_millis(number * 24 * 3_600_000);
    for (life, age, is_ending) in [
        (730, 715, false),
        (730, 717, true),
        (20, 17, false),
        (20, 19, true),
        (20, 21, true),
    ] {
        let validity = crate::Validity {
            start: day(0),
            end: day(life),
        };
        assert_eq!(validity.is_ending(day(age)), is_ending, "day {age} of {life}");
    }
}

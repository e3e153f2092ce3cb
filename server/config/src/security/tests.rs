//! Tests which keys count for a listener, and that what cannot be enforced is refused without showing a secret.

use super::*;
use crate::ServerProperties;

const TLS: &str = "listeners=SSL://:1,SASL_SSL://:2\nlistener.security.protocol.map=SSL:SSL,SASL_SSL:SASL_SSL\n\
                   ssl.keystore.location=k\nssl.truststore.location=t\nsasl.enabled.mechanisms=SCRAM-SHA-512\n";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

fn resolve(text: &str, dynamic: &[(&str, &str)]) -> Result<SecuritySettings, String> {
    let read = || {
        let mut configs = ServerProperties::from_file(text)?.load()?.configs;
        let node = BrokerSettings::resolve(&configs)?;
        configs.dynamic_broker = dynamic
            .iter()
            .map(|(name, it)| (name.to_string(), it.to_string()))
            .collect();
        SecuritySettings::resolve(&configs, &node)
    };
    read().map_err(|error: ConfigError| error.to_string())
}

#[test]
fn a_node_without_security_keys_needs_no_login() {
    let settings = resolve("ssl.keystore.location=missing\nsasl.jaas.config=anything", &[]).unwrap();
    assert!(
        settings
            .listeners
            .values()
            .all(|it| it.tls.is_none() && !it.needs_login())
    );
    assert_eq!((settings.http, settings.acls), (HttpSecurity::default(), None));
}

#[test]
fn only_its_own_key_makes_a_sasl_or_https_listener_ask_for_certificates() {
    let client_auth = |more: &str| {
        let text = format!("{TLS}millstream.http.listeners=https://127.0.0.1:1\n{more}");
        let settings = resolve(&text, &[]).unwrap();
        assert_eq!(settings.http.authentication, HttpAuthentication::Required);
        ["SSL", "SASL_SSL", "HTTP"]
            .map(|name| settings.listeners[name].tls.as_ref().unwrap().client_auth == ClientAuth::Required)
    };
    assert_eq!(client_auth("ssl.client.auth=required"), [true, false, false]);
    assert_eq!(
        client_auth("listener.name.SASL_SSL.ssl.client.auth=required"),
        [false, true, false]
    );
    assert_eq!(
        client_auth("listener.name.http.ssl.client.auth=required"),
        [false, false, true]
    );
}

#[test]
fn a_dynamic_value_can_change_a_store_but_not_who_is_trusted_to_name_users() {
    let dynamic = [
        ("listener.name.ssl.ssl.keystore.location", "new"),
        ("listener.name.ssl.ssl.principal.mapping.rules", "RULE:.*/admin/"),
    ];
    let listener = &resolve(TLS, &dynamic).unwrap().listeners["SSL"];
    let store = listener.tls.as_ref().unwrap().key_store.as_ref().unwrap();
    assert_eq!(store.sources, [("ssl.keystore.location", Source::File("new".into()))]);
    assert_eq!(listener.principal_rules, "DEFAULT");
}

#[test]
fn what_cannot_be_enforced_is_refused_without_showing_a_secret() {
    let plain = "sasl.enabled.mechanisms=PLAIN\nlistener.name.sasl_ssl.plain.sasl.jaas.config";
    let oauth = "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url";
    for (more, cause) in [
        ("sasl.enabled.mechanisms=GSSAPI,PLAIN".to_owned(), "GSSAPI"),
        ("ssl.keystore.location=".to_owned(), "needs a key"),
        (
            "ssl.truststore.location=\nssl.client.auth=requested".to_owned(),
            "ssl.truststore.location",
        ),
        ("ssl.enabled.protocols=TLSv1.1".to_owned(), "TLSv1.2"),
        ("principal.builder.class=my.Builder".to_owned(), "my.Builder"),
        (
            "listener.name.sasl_ssl.scram-sha-512.sasl.server.callback.handler.class=my.Ldap".to_owned(),
            "my.Ldap",
        ),
        (
            "inter.broker.listener.name=SASL_SSL\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-512".to_owned(),
            "username",
        ),
        (format!("{plain}=my.Module required user_a=\"SECRET\";"), "Java classes"),
        (format!("{plain}={PLAIN_MODULE} user_a=\"SECRET\""), "semicolon"),
        (format!("{plain}={PLAIN_MODULE} user_a=\"SECRET;"), "NAME="),
        (format!("{plain}={PLAIN_MODULE} password=\"SECRET\";"), "no users"),
        ("sasl.enabled.mechanisms=OAUTHBEARER".to_owned(), "jwks.endpoint.url"),
        (format!("{oauth}=http://idp.example/keys"), "https://"),
        (
            format!("{oauth}=file:k\nsasl.oauthbearer.expected.audience=a"),
            "expected.issuer",
        ),
        (
            format!("{oauth}=file:k\nsasl.oauthbearer.expected.issuer=i"),
            "expected.audience",
        ),
        (
            "millstream.bootstrap.scram=SCRAM-SHA-512=[password=SECRET]".to_owned(),
            "name=admin",
        ),
        (
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:a,User:b"
                .to_owned(),
            "semicolon",
        ),
    ] {
        let error = resolve(&format!("{TLS}{}", more.replace("SECRET", "hunter2")), &[]).unwrap_err();
        assert!(error.contains(cause) && !error.contains("hunter2"), "{more}: {error}");
    }
}

#[test]
fn passwords_may_have_any_sign_and_are_never_printed() {
    let more = format!(
        "sasl.enabled.mechanisms=PLAIN\nmillstream.bootstrap.scram=SCRAM-SHA-256=[name=a,password=\"hunter2,;]=\"];\n\
         listener.name.sasl_ssl.plain.sasl.jaas.config={PLAIN_MODULE} user_a = 'hunter2\" ;' user_b=hunter2;"
    );
    let settings = resolve(&format!("{TLS}{more}"), &[]).unwrap();
    let users = &settings.listeners["SASL_SSL"].sasl.as_ref().unwrap().plain_users;
    assert_eq!(
        Vec::from_iter(users.values().map(|it| it.expose())),
        ["hunter2\" ;", "hunter2"]
    );
    assert_eq!(settings.first_users[0].password.expose(), "hunter2,;]=");
    assert!(!format!("{settings:?}").contains("hunter2"));
}

#[test]
fn a_client_file_may_have_the_keys_of_java_or_of_librdkafka() {
    let read = |text: &str| ClientSecurity::read(ServerProperties::from_file(text).unwrap().values());
    let java = read(&format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN_MODULE} \\\n username=\"a\" password=\"b\";"
    ));
    let librdkafka = read("security.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=a\nsasl.password=b");
    assert!(java.is_ok() && java == librdkafka);
    assert!(
        read("sasl.username=a")
            .unwrap_err()
            .to_string()
            .contains("security.protocol")
    );
}

#[test]
fn a_registry_gets_the_password_for_brokers_only_if_the_file_has_nothing_else_or_says_so() {
    let for_brokers = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=kafka\nsasl.password=k\n";
    let read = |text: &str| {
        let properties = ServerProperties::from_file(&format!("{for_brokers}{text}")).unwrap();
        ClientSecurity::read_for_registry(properties.values())
    };

    for (text, expected) in [
        ("", Some("kafka k")),
        ("basic.auth.credentials.source=SASL_INHERIT", Some("kafka k")),
        ("basic.auth.user.info=ada:a:b", Some("ada a:b")),
        ("schema.registry.basic.auth.user.info=ada:a", Some("ada a")),
        ("schema.registry.url=https://registry", None),
    ] {
        let login = read(text).unwrap().login;
        let login = login.map(|login| format!("{} {}", login.user, login.password.expose()));
        assert_eq!(login.as_deref(), expected, "{text}");
    }
    assert!(read("bearer.auth.credentials.source=OAUTHBEARER").is_err());

    let trusted = read("ssl.ca.location=brokers\nschema.registry.ssl.ca.location=registry").unwrap();
    let sources = trusted.tls.trust_store.unwrap().sources;
    assert_eq!(sources, [("ssl.ca.location", Source::File("registry".into()))]);
}

#[test]
fn client_credentials_may_have_the_keys_of_java_or_of_librdkafka() {
    const COMMON: &str = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n\
        sasl.oauthbearer.token.endpoint.url=https://provider/token\n";
    const MODULE: &str =
        "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
    const LIBRDKAFKA: &str = "sasl.oauthbearer.client.id=a\nsasl.oauthbearer.client.secret=hunter2\n\
        sasl.oauthbearer.scope=s\nsasl.oauthbearer.extensions=pool=p\n";
    let file = |text: &str| ServerProperties::from_file(&format!("{COMMON}{text}")).unwrap();
    let read = |text: &str| ClientSecurity::read(file(text).values());

    let expected = read(LIBRDKAFKA).unwrap();
    assert_eq!(expected.token_endpoint.as_ref().unwrap().extensions["pool"], "p");
    assert!(!format!("{expected:?}").contains("hunter2"));
    for java in [
        format!("{MODULE} clientId=a clientSecret=hunter2 scope=s extension_pool=p;"),
        format!(
            "{MODULE} extension_pool=p;\nsasl.oauthbearer.client.credentials.client.id=a\n\
             sasl.oauthbearer.client.credentials.client.secret=hunter2\nsasl.oauthbearer.scope=s"
        ),
    ] {
        assert_eq!(read(&java).unwrap(), expected);
    }

    for (line, reason) in [
        ("sasl.oauthbearer.token.endpoint.url=http://provider/token", "https://"),
        (
            "sasl.oauthbearer.token.endpoint.url=https://a:hunter2@provider",
            "no user name",
        ),
        (
            "sasl.oauthbearer.token.endpoint.url=",
            "needs sasl.oauthbearer.token.endpoint.url",
        ),
        ("sasl.oauthbearer.client.secret=", "clientSecret"),
        ("sasl.oauthbearer.extensions=auth=hunter2", "NAME=VALUE"),
        ("sasl.login.callback.handler.class=com.example.Handler", "cannot run"),
    ] {
        let error = read(&format!("{LIBRDKAFKA}{line}")).unwrap_err().to_string();
        assert!(error.contains(reason) && !error.contains("hunter2"), "{error}");
    }
    let inherited = file(&format!("{LIBRDKAFKA}basic.auth.credentials.source=SASL_INHERIT"));
    assert!(ClientSecurity::read_for_registry(inherited.values()).is_err());
}

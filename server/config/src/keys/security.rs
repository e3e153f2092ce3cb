//! Broker keys of authentication, authorisation and TLS.

use crate::check::Check;
use crate::definition::{KeyDefinition, boolean, class, double, int, list, long, password, short, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    string("authorizer.class.name")
        .default("")
        .low()
        .in_effect()
        .doc("Set it to org.apache.kafka.metadata.authorizer.StandardAuthorizer to turn ACLs on."),
    int("connection.failed.authentication.delay.ms")
        .default("100")
        .at_least(0)
        .low()
        .in_effect()
        .doc("How long a connection stays open after its authentication failed."),
    long("connections.max.reauth.ms")
        .default("0")
        .in_effect()
        .doc("How long a SASL session lasts before the client must authenticate again. 0 means no limit."),
    long("delegation.token.expiry.check.interval.ms")
        .default("3600000")
        .at_least(1)
        .low()
        .doc("How often expired delegation tokens are removed."),
    long("delegation.token.expiry.time.ms")
        .default("86400000")
        .at_least(1)
        .doc("How long a delegation token is valid without renewal."),
    long("delegation.token.max.lifetime.ms")
        .default("604800000")
        .at_least(1)
        .doc("How long a delegation token can be renewed."),
    password("delegation.token.secret.key").doc("The secret that delegation tokens are signed with."),
    class("principal.builder.class")
        .default("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")
        .per_broker()
        .not_applicable()
        .doc("A Java class that determines the principal of a connection."),
    class("sasl.client.callback.handler.class")
        .not_applicable()
        .doc("A Java class that handles SASL client callbacks."),
    list("sasl.enabled.mechanisms")
        .default("GSSAPI")
        .check(Check::Entries)
        .per_broker()
        .in_effect()
        .doc("The enabled SASL mechanisms."),
    password("sasl.jaas.config")
        .per_broker()
        .in_effect()
        .doc("The JAAS login modules and their options, including secrets."),
    string("sasl.kerberos.kinit.cmd")
        .default("/usr/bin/kinit")
        .per_broker()
        .not_applicable()
        .doc("The path of kinit."),
    long("sasl.kerberos.min.time.before.relogin")
        .default("60000")
        .per_broker()
        .doc("The minimum interval between Kerberos logins."),
    list("sasl.kerberos.principal.to.local.rules")
        .default("DEFAULT")
        .check(Check::Entries)
        .per_broker()
        .doc("The rules that map Kerberos principals to short names."),
    string("sasl.kerberos.service.name")
        .per_broker()
        .doc("The Kerberos service name of the brokers."),
    double("sasl.kerberos.ticket.renew.jitter")
        .default("0.05")
        .per_broker()
        .doc("The random jitter in the ticket renewal time."),
    double("sasl.kerberos.ticket.renew.window.factor")
        .default("0.8")
        .per_broker()
        .doc("The fraction of a ticket's lifetime after which it is renewed."),
    class("sasl.login.callback.handler.class")
        .not_applicable()
        .doc("A Java class that handles SASL login callbacks."),
    class("sasl.login.class")
        .not_applicable()
        .doc("A Java class that performs the SASL login."),
    int("sasl.login.connect.timeout.ms")
        .low()
        .doc("The timeout for connecting to the identity provider."),
    int("sasl.login.read.timeout.ms")
        .low()
        .doc("The timeout for reading from the identity provider."),
    short("sasl.login.refresh.buffer.seconds")
        .default("300")
        .per_broker()
        .doc("The minimum remaining lifetime of a token when it is refreshed."),
    short("sasl.login.refresh.min.period.seconds")
        .default("60")
        .per_broker()
        .doc("The minimum interval between token refreshes."),
    double("sasl.login.refresh.window.factor")
        .default("0.8")
        .per_broker()
        .doc("The fraction of a token's lifetime after which it is refreshed."),
    double("sasl.login.refresh.window.jitter")
        .default("0.05")
        .per_broker()
        .doc("The random jitter in the token refresh time."),
    long("sasl.login.retry.backoff.max.ms")
        .default("10000")
        .low()
        .doc("The maximum delay between login attempts."),
    long("sasl.login.retry.backoff.ms")
        .default("100")
        .low()
        .doc("The initial delay between login attempts."),
    string("sasl.mechanism.controller.protocol")
        .default("GSSAPI")
        .high()
        .in_effect()
        .doc("The SASL mechanism for connections to controllers."),
    string("sasl.mechanism.inter.broker.protocol")
        .default("GSSAPI")
        .per_broker()
        .in_effect()
        .doc("The SASL mechanism between brokers."),
    boolean("sasl.oauthbearer.allow.unverified.audience")
        .default("false")
        .doc("Whether a token's audience may go unchecked."),
    boolean("sasl.oauthbearer.allow.unverified.issuer")
        .default("false")
        .doc("Whether a token's issuer may go unchecked."),
    string("sasl.oauthbearer.assertion.algorithm")
        .default("RS256")
        .check(Check::OneOfIgnoringCase(&["ES256", "RS256"]))
        .doc("The algorithm that assertions are signed with."),
    string("sasl.oauthbearer.assertion.claim.aud").doc("The audience claim of assertions."),
    int("sasl.oauthbearer.assertion.claim.exp.seconds")
        .default("300")
        .between(0, 86_400)
        .low()
        .doc("How long an assertion is valid."),
    string("sasl.oauthbearer.assertion.claim.iss").doc("The issuer claim of assertions."),
    boolean("sasl.oauthbearer.assertion.claim.jti.include")
        .default("false")
        .doc("Whether assertions include an id (the jti claim)."),
    int("sasl.oauthbearer.assertion.claim.nbf.seconds")
        .default("60")
        .between(0, 3600)
        .low()
        .doc("How long before its creation an assertion becomes valid."),
    string("sasl.oauthbearer.assertion.claim.sub").doc("The subject claim of assertions."),
    string("sasl.oauthbearer.assertion.file").doc("A file that contains a pregenerated assertion."),
    string("sasl.oauthbearer.assertion.private.key.file").doc("The file with the private key that signs assertions."),
    password("sasl.oauthbearer.assertion.private.key.passphrase")
        .doc("The passphrase of the private key that signs assertions."),
    string("sasl.oauthbearer.assertion.template.file").doc("A file with an assertion's header and claims."),
    string("sasl.oauthbearer.client.credentials.client.id").doc("The client id at the identity provider."),
    password("sasl.oauthbearer.client.credentials.client.secret").doc("The client secret at the identity provider."),
    int("sasl.oauthbearer.clock.skew.seconds")
        .default("30")
        .low()
        .in_effect()
        .doc("How far clocks may differ when a token is checked."),
    list("sasl.oauthbearer.expected.audience")
        .default("")
        .check(Check::Entries)
        .high()
        .in_effect()
        .doc("The accepted audiences. A token must name one of them."),
    string("sasl.oauthbearer.expected.issuer")
        .high()
        .in_effect()
        .doc("The issuer that a token must name."),
    long("sasl.oauthbearer.jwks.endpoint.refresh.ms")
        .default("3600000")
        .low()
        .in_effect()
        .doc("How often the token signing keys are refreshed."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")
        .default("10000")
        .low()
        .doc("The maximum delay between attempts to fetch the token signing keys."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")
        .default("100")
        .low()
        .doc("The initial delay between attempts to fetch the token signing keys."),
    string("sasl.oauthbearer.jwks.endpoint.url")
        .in_effect()
        .doc("The URL of the token signing keys (JWKS)."),
    class("sasl.oauthbearer.jwt.retriever.class")
        .default("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever")
        .not_applicable()
        .doc("A Java class that fetches tokens."),
    class("sasl.oauthbearer.jwt.validator.class")
        .default("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator")
        .not_applicable()
        .doc("A Java class that checks tokens."),
    string("sasl.oauthbearer.scope").doc("The scope requested for a token."),
    string("sasl.oauthbearer.scope.claim.name")
        .default("scope")
        .low()
        .doc("The claim that holds the scope."),
    string("sasl.oauthbearer.sub.claim.name")
        .default("sub")
        .low()
        .in_effect()
        .doc("The claim that holds the subject."),
    string("sasl.oauthbearer.token.endpoint.url").doc("The URL from which tokens are requested."),
    class("sasl.server.callback.handler.class")
        .not_applicable()
        .doc("A Java class that handles SASL server callbacks."),
    int("sasl.server.max.receive.size")
        .default("524288")
        .in_effect()
        .doc("The maximum size of a request before the login. Millstream allows at most 65536 bytes."),
    string("security.inter.broker.protocol")
        .default("PLAINTEXT")
        .check(Check::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]))
        .in_effect()
        .doc("The security protocol between brokers. Used only if inter.broker.listener.name is not set."),
    string("security.providers")
        .low()
        .not_applicable()
        .doc("Java classes that provide security algorithms."),
    boolean("ssl.allow.dn.changes")
        .default("false")
        .low()
        .doc("Whether a new certificate may name another subject."),
    boolean("ssl.allow.san.changes")
        .default("false")
        .low()
        .doc("Whether a new certificate may omit subject alternative names of the old certificate."),
    list("ssl.cipher.suites")
        .default("")
        .check(Check::Entries)
        .per_broker()
        .in_effect()
        .doc("The enabled cipher suites. Empty uses the defaults of the TLS library."),
    string("ssl.client.auth")
        .default("none")
        .check(Check::OneOf(&["required", "requested", "none"]))
        .per_broker()
        .in_effect()
        .doc("Whether a client certificate is required, requested or not used."),
    list("ssl.enabled.protocols")
        .default("TLSv1.2,TLSv1.3")
        .check(Check::Entries)
        .per_broker()
        .in_effect()
        .doc("The enabled TLS versions."),
    string("ssl.endpoint.identification.algorithm")
        .default("https")
        .low()
        .per_broker()
        .in_effect()
        .doc("How a server's name is checked against its certificate."),
    class("ssl.engine.factory.class")
        .low()
        .per_broker()
        .not_applicable()
        .doc("A Java class that creates TLS engines."),
    password("ssl.key.password")
        .per_broker()
        .in_effect()
        .doc("The password of the private key."),
    string("ssl.keymanager.algorithm")
        .default("SunX509")
        .per_broker()
        .not_applicable()
        .doc("A Java algorithm for key stores."),
    password("ssl.keystore.certificate.chain")
        .per_broker()
        .in_effect()
        .doc("The certificate chain in PEM format."),
    password("ssl.keystore.key")
        .per_broker()
        .in_effect()
        .doc("The private key in PEM format."),
    string("ssl.keystore.location")
        .per_broker()
        .in_effect()
        .doc("The key store file, which contains the private key and certificates."),
    password("ssl.keystore.password")
        .per_broker()
        .in_effect()
        .doc("The password of the store file."),
    string("ssl.keystore.type")
        .default("JKS")
        .per_broker()
        .in_effect()
        .doc("Has no effect, because the content shows whether a store is PEM, PKCS12 or JKS."),
    string("ssl.principal.mapping.rules")
        .default("DEFAULT")
        .low()
        .in_effect()
        .doc("The rules that map a certificate's subject to a short name."),
    string("ssl.protocol")
        .default("TLSv1.3")
        .per_broker()
        .doc("The TLS version used to create TLS contexts."),
    string("ssl.provider")
        .per_broker()
        .not_applicable()
        .doc("A Java security provider."),
    string("ssl.secure.random.implementation")
        .low()
        .per_broker()
        .not_applicable()
        .doc("A Java source of random numbers."),
    string("ssl.trustmanager.algorithm")
        .default("PKIX")
        .per_broker()
        .not_applicable()
        .doc("A Java algorithm for trust stores."),
    password("ssl.truststore.certificates")
        .per_broker()
        .in_effect()
        .doc("The trusted certificates in PEM format."),
    string("ssl.truststore.location")
        .per_broker()
        .in_effect()
        .doc("The file with trusted certificates."),
    password("ssl.truststore.password")
        .per_broker()
        .in_effect()
        .doc("The password of the store file."),
    string("ssl.truststore.type")
        .default("JKS")
        .per_broker()
        .in_effect()
        .doc("Has no effect, because the content shows whether a store is PEM, PKCS12 or JKS."),
];

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces and consumes with the logins on standard input. client_logins.py describes the format. */
public final class Logins {
    private static final String SECURITY = "org.apache.kafka.common.security.";
    private static final Duration WAIT = Duration.ofSeconds(60);

    public static void main(String[] arguments) throws IOException {
        for (String line : new BufferedReader(new InputStreamReader(System.in)).lines().toList()) {
            String[] fields = line.split("\t");
            Map<String, Object> config = login(fields[2], fields[3]);
            config.put("bootstrap.servers", fields[1]);
            config.put("ssl.truststore.type", "PEM");
            config.put("ssl.truststore.location", arguments[0]);
            try {
                if (fields[0].equals("produce")) {
                    produce(config, fields[4], fields[5]);
                } else {
                    consume(config, fields[4], fields[5]);
                }
                System.out.println("ok");
            } catch (Exception error) {
                System.out.println((error + ", caused by " + error.getCause()).replace('\n', ' '));
            }
        }
    }

    private static Map<String, Object> login(String mechanism, String secret) throws IOException {
        if (mechanism.equals("certificate")) {
            return new HashMap<>(Map.of("security.protocol", "SSL", "ssl.keystore.type", "PEM", "ssl.keystore.location", secret));
        }
        Map<String, Object> config = new HashMap<>(Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", mechanism));
        if (mechanism.equals("OAUTHBEARER")) {
            String url = "file:" + Files.writeString(Files.createTempFile("token", ""), secret);
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
            config.put("sasl.oauthbearer.token.endpoint.url", url);
            config.put("sasl.login.callback.handler.class", SECURITY + "oauthbearer.OAuthBearerLoginCallbackHandler");
            config.put("sasl.jaas.config", SECURITY + "oauthbearer.OAuthBearerLoginModule required;");
        } else {
            String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
            config.put("sasl.jaas.config", SECURITY + module + " required username=\"ada\" password=\"" + secret + "\";");
        }
        return config;
    }

    private static void produce(Map<String, Object> config, String topic, String name) throws Exception {
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, name)).get();
        }
    }

    private static void consume(Map<String, Object> config, String topic, String name) throws TimeoutException {
        config.putAll(Map.of("group.id", name, "auto.offset.reset", "earliest", "enable.auto.commit", false));
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            for (Instant end = Instant.now().plus(WAIT); Instant.now().isBefore(end); ) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    if (record.value().equals(name)) {
                        consumer.commitSync();
                        return;
                    }
                }
            }
            throw new TimeoutException("the record did not arrive");
        }
    }
}

import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends batches of values, which spaces separate, with one idempotent producer. Prints each offset or exception. */
public final class ValidatedProducer {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", arguments[0], "compression.type", "gzip", "linger.ms", 60_000);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String batch : List.of(arguments).subList(2, arguments.length)) {
                var sent = List.of(batch.split(" ")).stream()
                        .map(value -> producer.send(new ProducerRecord<>(arguments[1], "key", value)))
                        .toList();
                producer.flush();
                for (var result : sent) {
                    try {
                        System.out.println("result " + result.get().offset());
                    } catch (ExecutionException error) {
                        System.out.println("result " + error.getCause());
                    }
                }
            }
        }
    }
}

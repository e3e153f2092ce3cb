import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Locale;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Searches a topic through a consumer, as a separate UI server does: ConsumerSearch BOOTSTRAP TOPIC.
 *
 * <p>Each input line is one search, "text WORD" or "amount LIMIT". Each output line has the numbers of records read and
 * matched. The process serves many searches, so that neither its start nor its JIT compiler is measured.
 */
public class ConsumerSearch {
    private static final ObjectMapper JSON = new ObjectMapper();

    interface Condition {
        boolean holds(ConsumerRecord<String, String> record) throws IOException;
    }

    public static void main(String[] arguments) throws IOException {
        var input = new BufferedReader(new InputStreamReader(System.in));
        Map<String, Object> config = Map.of("bootstrap.servers", arguments[0]);
        for (String line; (line = input.readLine()) != null; ) {
            try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
                search(consumer, arguments[1], condition(line.split(" ")));
            }
            // Closing waits for the last fetch. This line keeps that wait out of the next search.
            System.out.println("closed");
        }
    }

    private static Condition condition(String[] words) {
        if (words[0].equals("text")) {
            return record -> contains(record.key(), words[1]) || contains(record.value(), words[1]);
        }
        long limit = Long.parseLong(words[1]);
        return record -> JSON.readTree(record.value()).path("amount").asLong() > limit;
    }

    private static boolean contains(String text, String word) {
        return text.toLowerCase(Locale.ROOT).contains(word);
    }

    private static void search(KafkaConsumer<String, String> consumer, String topic, Condition condition)
            throws IOException {
        var partitions = consumer.partitionsFor(topic).stream().map(it -> new TopicPartition(topic, it.partition())).toList();
        consumer.assign(partitions);
        consumer.seekToBeginning(partitions);
        long total = consumer.endOffsets(partitions).values().stream().mapToLong(Long::longValue).sum();
        long read = 0;
        long matched = 0;
        while (read < total) {
            var records = consumer.poll(Duration.ofMinutes(1));
            if (records.isEmpty()) throw new IOException("no records for a minute");
            for (var record : records) {
                read++;
                if (condition.holds(record)) matched++;
            }
        }
        System.out.println(read + " " + matched);
    }
}

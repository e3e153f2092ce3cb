import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * A transactional producer that runs one command per line of input, and answers each with "ok" or the error.
 *
 * <p>Arguments: bootstrap servers, transactional id and transaction timeout in milliseconds.
 */
final class RemoteProducer {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", arguments[0],
                "transactional.id", arguments[1],
                "transaction.timeout.ms", arguments[2]);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            try {
                run(producer, line.split("\t"));
                System.out.println("ok");
            } catch (Exception error) {
                error.printStackTrace();
                System.out.println(error);
            }
            System.out.flush();
        }
    }

    // Only a consumer can make a ConsumerGroupMetadata without the deprecated constructor.
    @SuppressWarnings("removal")
    private static void run(KafkaProducer<String, String> producer, String[] words) throws Exception {
        switch (words[0]) {
            case "init" -> producer.initTransactions();
            case "begin" -> producer.beginTransaction();
            case "write" -> producer.send(new ProducerRecord<>(words[1], Integer.valueOf(words[2]), null, words[3])).get();
            case "offset" -> producer.sendOffsetsToTransaction(
                    Map.of(new TopicPartition(words[2], 0), new OffsetAndMetadata(Long.parseLong(words[3]))),
                    new ConsumerGroupMetadata(words[1]));
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
    }
}

import java.util.ArrayList;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Producers with default settings that commit one transaction after another, each to a partition of its own.
 *
 * <p>Arguments: BOOTSTRAP TOPIC PRODUCERS RECORDS_PER_TRANSACTION RECORD_BYTES WARM_UP_SECONDS SECONDS. Prints the number
 * of all commits, and of those in the SECONDS after the warm-up. Any error ends the program.
 */
public class TransactionalProducers {
    public static void main(String[] arguments) throws Exception {
        String topic = arguments[1];
        int producers = Integer.parseInt(arguments[2]), records = Integer.parseInt(arguments[3]);
        byte[] value = new byte[Integer.parseInt(arguments[4])];
        double warmUp = Double.parseDouble(arguments[5]), end = warmUp + Double.parseDouble(arguments[6]);
        AtomicLong committed = new AtomicLong(), measured = new AtomicLong();
        var ready = new CyclicBarrier(producers);
        var tasks = new ArrayList<Callable<Void>>();
        for (int index = 0; index < producers; index++) {
            int partition = index;
            Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "transactional.id", topic + "-" + index);
            tasks.add(() -> {
                try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
                    producer.initTransactions();
                    producer.partitionsFor(topic);
                    ready.await();
                    long begin = System.nanoTime();
                    for (double elapsed = 0; elapsed < end; ) {
                        producer.beginTransaction();
                        for (int record = 0; record < records; record++) {
                            producer.send(new ProducerRecord<>(topic, partition, null, value));
                        }
                        producer.commitTransaction();
                        committed.incrementAndGet();
                        elapsed = (System.nanoTime() - begin) / 1e9;
                        if (warmUp <= elapsed && elapsed < end) {
                            measured.incrementAndGet();
                        }
                    }
                } catch (Exception error) {
                    error.printStackTrace();
                    Runtime.getRuntime().halt(1);
                }
                return null;
            });
        }
        var threads = Executors.newFixedThreadPool(producers);
        threads.invokeAll(tasks);
        threads.shutdown();
        System.out.printf("committed=%d measured=%d%n", committed.get(), measured.get());
    }
}

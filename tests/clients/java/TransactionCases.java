import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Set;
import org.apache.kafka.clients.admin.AbortTransactionSpec;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionListing;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InvalidProducerEpochException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.errors.TransactionalIdNotFoundException;

/** Transactional producers, read_committed consumers and the admin client's calls for transactions. */
final class TransactionCases {
    private final Fixture fixture;

    private TransactionCases(Fixture fixture) {
        this.fixture = fixture;
    }

    static void addTo(Suite suite, Fixture fixture) {
        TransactionCases cases = new TransactionCases(fixture);
        suite.add("core", "transactions_commit_or_abort_in_all_their_topics", cases::commitAndAbort);
        suite.add("core", "transaction_with_a_refused_record_aborts_and_the_next_commits", cases::refusedRecord);
        suite.add("core", "transactional_producer_is_fenced_by_its_successor", cases::fencing);
        suite.add("core", "admin_describes_lists_and_ends_transactions", cases::admin);
        suite.add("groups", "transaction_commits_offsets_with_its_records", cases::offsets);
    }

    private static void send(KafkaProducer<byte[], byte[]> producer, String topic, String value) throws Exception {
        producer.send(Fixture.record(topic, 0, null, value)).get();
    }

    private void commitAndAbort() throws Exception {
        List<String> topics = List.of(fixture.topic(1), fixture.topic(1));
        String id = Fixture.name("transactional");
        List<String> all = new ArrayList<>();
        List<String> committed = new ArrayList<>();
        try (var producer = fixture.transactionalProducer(id, "compression.type", "lz4")) {
            for (int number = 0; number < 10; number++) {
                producer.beginTransaction();
                List<String> values = number == 4 ? List.of() : List.of(number + "a", number + "b");
                for (String topic : topics) {
                    values.forEach(value -> producer.send(Fixture.record(topic, 0, null, value)));
                }
                producer.flush();
                all.addAll(values);
                if (number % 3 == 2) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                    committed.addAll(values);
                }
            }
            producer.beginTransaction();
            for (String topic : topics) {
                send(producer, topic, "open");
                fixture.send(topic, 0, "plain");
                Check.equal(committed, fixture.readCommitted(topic), "behind an open transaction");
            }
            producer.commitTransaction();
        }
        fixture.awaitTransaction(id, TransactionState.COMPLETE_COMMIT);
        all.addAll(List.of("open", "plain"));
        committed.addAll(List.of("open", "plain"));
        for (String topic : topics) {
            Check.equal(committed, fixture.readCommitted(topic), "read_committed");
        }
        Check.equal(all, Fixture.values(fixture.readAll(topics.get(0), "fetch.max.wait.ms", "20")), "read_uncommitted");
    }

    private void refusedRecord() throws Throwable {
        String topic = fixture.topic(1, "max.message.bytes", "1000");
        String id = Fixture.name("transactional");
        try (var producer = fixture.transactionalProducer(id)) {
            producer.beginTransaction();
            send(producer, topic, "aborted");
            Check.fails(RecordTooLargeException.class, () -> send(producer, topic, "x".repeat(2000)));
            Check.fails(KafkaException.class, producer::commitTransaction);
            producer.abortTransaction();
            producer.beginTransaction();
            send(producer, topic, "committed");
            producer.commitTransaction();
        }
        fixture.awaitTransaction(id, TransactionState.COMPLETE_COMMIT);
        Check.equal(List.of("committed"), fixture.readCommitted(topic), "records");
    }

    private void fencing() throws Throwable {
        String topic = fixture.topic(1);
        String id = Fixture.name("transactional");
        try (var first = fixture.transactionalProducer(id)) {
            first.beginTransaction();
            send(first, topic, "first");
            try (var second = fixture.transactionalProducer(id)) {
                Check.fails(ProducerFencedException.class, first::commitTransaction);
                second.beginTransaction();
                send(second, topic, "second");
                try (var third = fixture.transactionalProducer(id)) {
                    Check.fails(InvalidProducerEpochException.class, () -> send(second, topic, "late"));
                    third.beginTransaction();
                    send(third, topic, "third");
                    third.commitTransaction();
                }
            }
        }
        fixture.awaitTransaction(id, TransactionState.COMPLETE_COMMIT);
        Check.equal(List.of("third"), fixture.readCommitted(topic), "records");
    }

    private List<String> listed(ListTransactionsOptions options) throws Exception {
        var listings = fixture.admin().listTransactions(options).all().get();
        return listings.stream().map(TransactionListing::transactionalId).toList();
    }

    private OptionalLong openSince(TopicPartition partition, long producerId) throws Exception {
        var found = fixture.admin().describeProducers(List.of(partition)).partitionResult(partition).get();
        return found.activeProducers().stream().filter(producer -> producer.producerId() == producerId).findFirst()
                .orElseThrow().currentTransactionStartOffset();
    }

    private void admin() throws Throwable {
        for (String way : List.of("fenceProducers", "forceTerminateTransaction", "abortTransaction")) {
            TopicPartition partition = new TopicPartition(fixture.topic(1), 0);
            String id = Fixture.name("transactional");
            try (var producer = fixture.transactionalProducer(id)) {
                producer.beginTransaction();
                send(producer, partition.topic(), "aborted");
                fixture.send(partition.topic(), 0, "plain");
                TransactionDescription open = fixture.awaitTransaction(id, TransactionState.ONGOING);
                Check.equal(Set.of(partition), open.topicPartitions(), "partitions");
                var options = new ListTransactionsOptions().filterProducerIds(List.of(open.producerId()));
                Check.equal(List.of(id), listed(options), "by producer id");
                Check.equal(List.of(), listed(options.filterStates(List.of(TransactionState.EMPTY))), "by state");
                options = new ListTransactionsOptions().filterOnTransactionalIdPattern(id);
                Check.equal(List.of(id), listed(options), "by pattern");
                Check.equal(OptionalLong.of(0), openSince(partition, open.producerId()), "start of the transaction");
                switch (way) {
                    case "fenceProducers" -> fixture.admin().fenceProducers(List.of(id)).all().get();
                    case "forceTerminateTransaction" -> fixture.admin().forceTerminateTransaction(id).result().get();
                    default -> fixture.admin().abortTransaction(new AbortTransactionSpec(partition, open.producerId(),
                            (short) open.producerEpoch(), 0)).all().get();
                }
                Check.equal(OptionalLong.empty(), openSince(partition, open.producerId()), "after " + way);
                Check.equal(List.of("plain"), fixture.readCommitted(partition.topic()), "records after " + way);
                if (!way.equals("abortTransaction")) {
                    Check.fails(ProducerFencedException.class, producer::commitTransaction);
                }
            }
        }
        Check.fails(TransactionalIdNotFoundException.class,
                () -> fixture.admin().describeTransactions(List.of(Fixture.name("unknown"))).all().get());
    }

    private void offsets() throws Throwable {
        TopicPartition input = new TopicPartition(fixture.topic(1), 0);
        String output = fixture.topic(1);
        String id = Fixture.name("transactional");
        String group = Fixture.name("g");
        fixture.send(input.topic(), 0, "a", "b", "c");
        try (var producer = fixture.transactionalProducer(id)) {
            ConsumerGroupMetadata departed = null;
            List<String> read = new ArrayList<>();
            // Each member copies one record. The one after an abort must get the same record again.
            for (boolean commits : new boolean[] {true, false, true, true}) {
                try (var consumer = fixture.member(group, "max.poll.records", "1", "fetch.max.wait.ms", "20")) {
                    consumer.subscribe(List.of(input.topic()));
                    List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
                    Fixture.poll(consumer, records, () -> !records.isEmpty());
                    read.addAll(Fixture.values(records));
                    producer.beginTransaction();
                    send(producer, output, Fixture.text(records.get(0).value()));
                    departed = consumer.groupMetadata();
                    OffsetAndMetadata next = new OffsetAndMetadata(records.get(0).offset() + 1);
                    producer.sendOffsetsToTransaction(Map.of(input, next), departed);
                    if (commits) {
                        producer.commitTransaction();
                    } else {
                        producer.abortTransaction();
                    }
                }
            }
            Check.equal(List.of("a", "b", "b", "c"), read, "records that were read");
            ConsumerGroupMetadata zombie = departed;
            producer.beginTransaction();
            send(producer, output, "from a member that has left");
            Check.fails(CommitFailedException.class,
                    () -> producer.sendOffsetsToTransaction(Map.of(input, new OffsetAndMetadata(1)), zombie));
            producer.abortTransaction();
        }
        fixture.awaitTransaction(id, TransactionState.COMPLETE_ABORT);
        Check.equal(List.of("a", "b", "c"), fixture.readCommitted(output), "output");
        var committed = fixture.admin().listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
        Check.equal(3L, committed.get(input).offset(), "committed offset");
    }
}

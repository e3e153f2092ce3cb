import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Tests the consumer protocol (KIP-848) and share groups (KIP-932). */
final class GroupProtocolCases {
    private static final int PARTITIONS = 4;
    private static final Duration POLL = Duration.ofMillis(100);

    private final Fixture fixture;

    private GroupProtocolCases(Fixture fixture) {
        this.fixture = fixture;
    }

    static void addTo(Suite suite, Fixture fixture) {
        GroupProtocolCases cases = new GroupProtocolCases(fixture);
        suite.add("groups", "consumer_protocol_follows_a_pattern_and_resumes", cases::resume);
        suite.add("groups", "live_group_changes_to_the_consumer_protocol_and_back", cases::migration);
        suite.add("groups", "share_consumer_accepts_releases_rejects_and_renews", cases::acknowledgements);
        suite.add("groups", "share_consumers_get_each_record_once", cases::sharing);
    }

    private void resume() throws Exception {
        String topic = fixture.topic(1);
        String group = Fixture.name("g");
        for (String value : List.of("first", "second")) {
            fixture.send(topic, 0, value);
            try (var consumer = fixture.consumer("group.id", group, "group.protocol", "consumer", "fetch.max.wait.ms", "50")) {
                consumer.subscribe(new SubscriptionPattern(topic + "x?"));
                List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
                Fixture.poll(consumer, records, () -> !records.isEmpty());
                Check.equal(List.of(value), Fixture.values(records), "values");
                consumer.commitSync();
            }
        }
    }

    /** Each member commits before it gives up a partition, so no record may come twice. */
    private final class LiveGroup implements AutoCloseable {
        final String name = Fixture.name("g");
        final KafkaProducer<byte[], byte[]> producer = fixture.producer();
        final List<Member> members = new ArrayList<>();
        final String topic;
        int sent;

        LiveGroup() throws Exception {
            topic = fixture.topic(PARTITIONS);
        }

        Member add(GroupType type) {
            String[] settings = {"group.id", name, "group.protocol", type.name(), "enable.auto.commit", "true", "fetch.max.wait.ms", "50"};
            members.add(new Member(type == GroupType.CLASSIC ? fixture.member(name, settings) : fixture.consumer(settings), topic));
            return members.get(members.size() - 1);
        }

        void writeUntil(String what, Callable<Boolean> holds) throws Exception {
            Check.eventually(what, () -> {
                boolean isDone = holds.call();
                for (int partition = 0; partition < PARTITIONS; partition++) {
                    producer.send(Fixture.record(topic, partition, null, String.valueOf(sent++)));
                }
                return isDone;
            });
        }

        void settle(GroupType type, Member... active) throws Exception {
            writeUntil(active.length + " members share a group of type " + type, () ->
                    List.of(active).stream().allMatch(member -> member.owned().size() == PARTITIONS / active.length)
                            && fixture.admin().describeConsumerGroups(List.of(name)).all().get().get(name).type() == type);
            Check.eventually("all records are read", () -> read().stream().distinct().count() == sent);
            Check.equal(IntStream.range(0, sent).boxed().toList(), read(), "records");
        }

        List<Integer> read() {
            return members.stream().flatMap(member -> member.values.stream()).map(Integer::valueOf).sorted().toList();
        }

        @Override
        public void close() throws Exception {
            producer.close();
            for (Member member : members) {
                member.close();
            }
        }
    }

    private void migration() throws Exception {
        try (LiveGroup group = new LiveGroup()) {
            Member previous = group.add(GroupType.CLASSIC);
            group.settle(GroupType.CLASSIC, previous);
            for (GroupType type : List.of(GroupType.CONSUMER, GroupType.CLASSIC)) {
                Member next = group.add(type);
                group.settle(GroupType.CONSUMER, previous, next);
                previous.close();
                group.settle(type, next);
                previous = next;
            }
        }
    }

    /** A new share group that starts at offset 0. */
    private String queue(String topic) throws Exception {
        String group = Fixture.name("q");
        fixture.admin().alterShareGroupOffsets(group, Map.of(new TopicPartition(topic, 0), 0L)).all().get();
        return group;
    }

    private KafkaShareConsumer<String, String> worker(String group, String topic, String mode) {
        Map<String, Object> settings = Map.of("bootstrap.servers", fixture.bootstrap, "group.id", group, "fetch.max.wait.ms", 50,
                "share.acknowledgement.mode", mode, "share.acquire.mode", "record_limit", "max.poll.records", 10);
        var worker = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        worker.subscribe(List.of(topic));
        return worker;
    }

    private static void commit(KafkaShareConsumer<?, ?> worker) {
        worker.commitSync().values().forEach(error -> Check.equal(Optional.empty(), error, "the commit's error"));
    }

    private void awaitNoLag(String group, String topic) throws Exception {
        Check.eventually("the lag is 0", () -> fixture.admin().listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()))
                .all().get().get(group).get(new TopicPartition(topic, 0)).lag().equals(Optional.of(0L)));
    }

    private void acknowledgements() throws Exception {
        String topic = fixture.topic(1);
        String group = queue(topic);
        fixture.send(topic, 0, "ACCEPT", "REJECT", "RELEASE", "RENEW");
        // The client returns a renewed record again, as the same delivery.
        List<String> expected = List.of("ACCEPT 1", "REJECT 1", "RELEASE 1", "RELEASE 2", "RENEW 1", "RENEW 1");
        List<String> seen = new ArrayList<>();
        try (var worker = worker(group, topic, "explicit")) {
            Check.eventually("all deliveries", () -> {
                for (var record : worker.poll(POLL)) {
                    boolean isKnown = seen.contains(record.value() + " 1");
                    worker.acknowledge(record, isKnown ? AcknowledgeType.ACCEPT : AcknowledgeType.valueOf(record.value()));
                    seen.add(record.value() + " " + record.deliveryCount().orElseThrow());
                }
                commit(worker);
                return seen.size() >= expected.size();
            });
        }
        Check.equal(expected, seen.stream().sorted().toList(), "deliveries");
        awaitNoLag(group, topic);
    }

    private void sharing() throws Exception {
        String topic = fixture.topic(1);
        String group = queue(topic);
        List<Integer> numbers = IntStream.range(0, 100).boxed().toList();
        try (var producer = fixture.producer("compression.type", "lz4")) {
            numbers.forEach(number -> producer.send(Fixture.record(topic, 0, null, number.toString())));
        }
        List<Integer> seen = new ArrayList<>();
        try (var first = worker(group, topic, "implicit"); var second = worker(group, topic, "implicit")) {
            Check.eventually("the first worker holds records", () -> {
                first.poll(POLL).forEach(record -> seen.add(Integer.valueOf(record.value())));
                return !seen.isEmpty();
            });
            int held = seen.size();
            Check.eventually("the second worker gets some, and both get the rest", () -> {
                for (var worker : seen.size() == held ? List.of(second) : List.of(first, second)) {
                    worker.poll(POLL).forEach(record -> seen.add(Integer.valueOf(record.value())));
                }
                return seen.size() >= numbers.size();
            });
            commit(first);
            commit(second);
            Check.equal(2, fixture.admin().describeShareGroups(List.of(group)).all().get().get(group).members().size(), "members");
        }
        Check.equal(numbers, seen.stream().sorted().toList(), "records");
        awaitNoLag(group, topic);
    }
}

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.common.errors.ProducerFencedException;

/** kafka-transactions, and the other tools' options for transactions. */
final class TransactionToolCases {
    private final Fixture fixture;

    private TransactionToolCases(Fixture fixture) {
        this.fixture = fixture;
    }

    static void addTo(Suite suite, Fixture fixture) {
        TransactionToolCases cases = new TransactionToolCases(fixture);
        suite.add("core", "transactions_shows_and_terminates_an_open_transaction", cases::showAndTerminate);
        suite.add("core", "transactions_aborts_by_start_offset", cases::abort);
        suite.add("core", "producer_perf_test_runs_with_transactions", cases::producerPerformance);
    }

    private String[] command(String... arguments) {
        List<String> all = new ArrayList<>(List.of("--bootstrap-server", fixture.bootstrap));
        all.addAll(List.of(arguments));
        return all.toArray(String[]::new);
    }

    /** Runs kafka-transactions and returns the rows of its table, by column name. */
    private List<Map<String, String>> table(String... arguments) throws Exception {
        List<String> lines = Tool.ok("TransactionsCommand", "", command(arguments)).lines().toList();
        String[] columns = lines.get(0).split("\\s+");
        List<Map<String, String>> rows = new ArrayList<>();
        for (String line : lines.subList(1, lines.size())) {
            String[] cells = line.split("\\s+");
            Map<String, String> row = new HashMap<>();
            for (int at = 0; at < cells.length; at++) {
                row.put(columns[at], cells[at]);
            }
            rows.add(row);
        }
        return rows;
    }

    private static void checkOneRow(Map<String, String> expected, List<Map<String, String>> rows) {
        Check.that(rows.size() == 1 && rows.get(0).entrySet().containsAll(expected.entrySet()),
                "expected one row with " + expected + ", got " + rows);
    }

    private void showAndTerminate() throws Throwable {
        String topic = fixture.topic(1);
        String id = Fixture.name("transactional");
        try (var producer = fixture.transactionalProducer(id)) {
            producer.beginTransaction();
            producer.send(Fixture.record(topic, 0, null, "aborted")).get();
            var open = fixture.awaitTransaction(id, TransactionState.ONGOING);
            String producerId = String.valueOf(open.producerId());
            String broker = String.valueOf(open.coordinatorId());
            checkOneRow(Map.of("Coordinator", broker, "ProducerId", producerId, "TransactionState", "Ongoing"),
                    table("list").stream().filter(row -> row.get("TransactionalId").equals(id)).toList());
            Check.equal(List.of(), table("list", "--transactional-id-pattern", id, "--duration-filter", "600000"),
                    "transactions that are ten minutes old");
            checkOneRow(Map.of("ProducerId", producerId, "ProducerEpoch", "0", "TransactionState", "Ongoing",
                    "TransactionTimeoutMs", "600000", "TopicPartitions", topic + "-0"),
                    table("describe", "--transactional-id", id));
            checkOneRow(Map.of("ProducerId", producerId, "LastSequence", "0", "CurrentTransactionStartOffset", "0"),
                    table("describe-producers", "--topic", topic, "--partition", "0"));
            // With a limit of 0, the tool asks the coordinator about every open transaction.
            Check.equal(List.of(), table("find-hanging", "--topic", topic, "--max-transaction-timeout", "0"),
                    "hanging in the topic");
            Check.equal(List.of(), table("find-hanging", "--broker-id", broker), "hanging on the broker");

            Tool.ok("TransactionsCommand", "", command("forceTerminateTransaction", "--transactionalId", id));
            checkOneRow(Map.of("TransactionState", "Empty"), table("describe", "--transactional-id", id));
            checkOneRow(Map.of("CurrentTransactionStartOffset", "None"),
                    table("describe-producers", "--topic", topic, "--partition", "0"));
            Check.fails(ProducerFencedException.class, producer::commitTransaction);
        }
    }

    private void abort() throws Exception {
        String topic = fixture.topic(1);
        try (var producer = fixture.transactionalProducer(Fixture.name("transactional"))) {
            producer.beginTransaction();
            producer.send(Fixture.record(topic, 0, null, "aborted")).get();
            fixture.send(topic, 0, "plain");
            String[] wrong = command("abort", "--topic", topic, "--partition", "0", "--start-offset", "1");
            Check.equal(1, Tool.run("TransactionsCommand", "", wrong).code(), "exit code for another offset");
            Check.equal(List.of(), fixture.readCommitted(topic), "records before the abort");
            Tool.ok("TransactionsCommand", "",
                    command("abort", "--topic", topic, "--partition", "0", "--start-offset", "0"));
            Check.equal("plain\n", Tool.ok("consumer.ConsoleConsumer", "", command("--topic", topic, "--partition", "0",
                    "--offset", "earliest", "--isolation-level", "read_committed", "--max-messages", "1",
                    "--timeout-ms", "60000")), "the first committed record");
        }
    }

    private void producerPerformance() throws Exception {
        String topic = fixture.topic(3);
        String id = Fixture.name("transactional");
        Check.contains(Tool.ok("ProducerPerformance", "", command("--topic", topic, "--num-records", "2000",
                "--throughput", "5000", "--record-size", "100", "--transactional-id", id,
                "--transaction-duration-ms", "20")), "2000 records sent");
        int epoch = fixture.awaitTransaction(id, TransactionState.COMPLETE_COMMIT).producerEpoch();
        Check.that(epoch > 1, "each of several commits raises the epoch, but it is " + epoch);
        Check.equal(2000, fixture.readCommitted(topic).size(), "records");
    }
}

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.ExactlyOnceSupport;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** A source connector that writes 0, 1, 2 and so on to its `topic`. It continues at the offset that Connect has stored. */
public final class NumberSource extends SourceConnector {
    private static final String VERSION = "1";
    private static final Map<String, String> SOURCE_PARTITION = Map.of("source", "numbers");
    private static final int RECORDS_PER_POLL = 4;
    private static final int POLL_MS = 20;

    private Map<String, String> settings;

    @Override
    public String version() {
        return VERSION;
    }

    @Override
    public ConfigDef config() {
        return new ConfigDef().define("topic", ConfigDef.Type.STRING, ConfigDef.Importance.HIGH, "The topic to write.");
    }

    @Override
    public ExactlyOnceSupport exactlyOnceSupport(Map<String, String> settings) {
        return ExactlyOnceSupport.SUPPORTED;
    }

    @Override
    public void start(Map<String, String> settings) {
        this.settings = settings;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return Counter.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int tasksMax) {
        return List.of(Map.of("topic", settings.get("topic")));
    }

    @Override
    public void stop() {}

    public static final class Counter extends SourceTask {
        private String topic;
        private long next;

        @Override
        public String version() {
            return VERSION;
        }

        @Override
        public void start(Map<String, String> settings) {
            topic = settings.get("topic");
            Map<String, Object> stored = context.offsetStorageReader().offset(SOURCE_PARTITION);
            next = stored == null ? 0 : ((Number) stored.get("next")).longValue();
        }

        @Override
        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(POLL_MS);
            var records = new ArrayList<SourceRecord>();
            while (records.size() < RECORDS_PER_POLL) {
                String value = Long.toString(next++);
                records.add(new SourceRecord(SOURCE_PARTITION, Map.of("next", next), topic, Schema.STRING_SCHEMA, value));
            }
            return records;
        }

        @Override
        public void stop() {}
    }
}

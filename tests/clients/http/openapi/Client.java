// Uses the generated Java client: java -enableassertions Client BASE_URL NEW_TOPIC.
import com.google.gson.ToNumberPolicy;
import java.io.File;
import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.JSON;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

public class Client {
    public static void main(String[] arguments) throws Exception {
        var client = new ApiClient().setBasePath(arguments[0]).setReadTimeout(120_000);
        // By default Gson omits the null of a tombstone, and reads every number in a value as a double.
        JSON.setGson(JSON.getGson().newBuilder().serializeNulls().setObjectToNumberStrategy(ToNumberPolicy.LONG_OR_DOUBLE).create());

        var topics = new TopicsApi(client);
        var records = new RecordsApi(client);
        var groups = new GroupsApi(client);
        var topic = arguments[1];

        var created = topics.createTopic(new CreateTopic().name(topic).partitions(1)).execute();
        assert created.getName().equals(topic) : created;

        var value = Map.of("n", Long.MAX_VALUE);
        var batch = new Produce()
                .addRecordsItem(new NewRecord().key("k").value(value))
                .addRecordsItem(new NewRecord().key("k").value(null));
        var written = records.produce(topic, batch).execute();
        assert written.getOffsets().get(1).getOffset() == 1 : written;

        var read = records.consume(topic).from("earliest").execute().getRecords();
        assert value.equals(read.get(0).getValue()) && read.get(1).getValue() == null : read;

        var poll = new ConsumerPoll().addTopicsItem(topic);
        poll.setWait(30_000L);
        var polled = groups.pollConsumer(topic, "worker-1", poll).execute();
        assert polled.getRecords().size() == 2 : polled;
        var committed = groups.commitConsumer(topic, "worker-1", new ConsumerCommit()).execute();
        assert committed.getOffsets().get(0).getOffset() == 2 : committed;
        groups.deleteConsumer(topic, "worker-1").execute();

        var rows = new File("rows.csv.gz");
        var loaded = records.ingest(topic, rows).filename(rows.getName()).key("id").execute();
        assert loaded.getWritten() == 1 : loaded;
        var latest = records.readLatestRecord(topic, "c").execute();
        assert Map.of("id", "c", "city", "Oslo").equals(latest.getValue()) : latest;

        var uploaded = new ModulesApi(client).uploadModule(new File("module.wasm")).execute();
        System.out.println(uploaded.getSha256());

        topics.deleteTopic(topic).execute();
        try {
            throw new AssertionError(topics.describeTopic(topic).execute());
        } catch (ApiException error) {
            assert Problem.fromJson(error.getResponseBody()).getCode().equals("unknown_topic_or_partition") : error;
        }
    }
}

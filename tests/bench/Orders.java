import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.SplittableRandom;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.Serializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.GlobalKTable;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.processor.TimestampExtractor;

/**
 * The data of the `pipelines` section, its topology in Kafka Streams, and the check of both sides' results.
 *
 *   Orders write BOOTSTRAP RECORDS          fills `orders` and `countries`; prints the number of paid orders and of results
 *   Orders close BOOTSTRAP RECORDS          writes a later order for each country, which closes all windows
 *   Orders run BOOTSTRAP RECORDS PAID RESULTS   runs Kafka Streams until its results are committed
 *   Orders check-revenue BOOTSTRAP RECORDS TOPIC
 *   Orders check-filter BOOTSTRAP RECORDS TOPIC
 *
 * The orders are the same in each run, so a check computes the expected results without reading the input.
 */
public class Orders {
  static final int PARTITIONS = 6, COUNTRIES = 200, ORDERS_PER_MINUTE = 100_000;
  static final long MINUTE_MS = 60_000, START_MS = Instant.parse("2025-01-01T00:00:00Z").toEpochMilli();
  /** The filter keeps the orders above this total, which are about a tenth. */
  static final long LARGE_CENTS = 90_00;
  static final String OUTPUT = "revenue-by-country";
  static final ObjectMapper JSON = new ObjectMapper();

  record Order(long id, long timeMs, int country, long cents) {
    ProducerRecord<String, String> toRecord() {
      String value = "{\"order\":{\"id\":" + id + ",\"placed_at\":\"" + Instant.ofEpochMilli(timeMs) + "\",\"customer\":{\"id\":"
          + id % 100_000 + ",\"country\":\"C" + country + "\"},\"total\":" + BigDecimal.valueOf(cents, 2) + "}}";
      return new ProducerRecord<>("orders", "order-" + id, value);
    }
  }

  record Total(long orders, long cents) {}

  record Minute(long startMs, long cents) {}

  public static void main(String[] arguments) throws Exception {
    String bootstrap = arguments[1];
    long records = Long.parseLong(arguments[2]);
    switch (arguments[0]) {
      case "write" -> write(bootstrap, records);
      case "close" -> close(bootstrap, records);
      case "run" -> run(bootstrap, records, Long.parseLong(arguments[3]), Long.parseLong(arguments[4]));
      case "check-revenue" -> checkRevenue(bootstrap, records, arguments[3]);
      case "check-filter" -> checkFilter(bootstrap, records, arguments[3]);
      default -> throw new IllegalArgumentException("unknown command " + arguments[0]);
    }
  }

  /** In the order of time. One in twenty is free. */
  static void eachOrder(long records, Consumer<Order> action) {
    var random = new SplittableRandom(1);
    for (long id = 0; id < records; id++) {
      long cents = random.nextInt(20) == 0 ? 0 : 1 + random.nextInt(100_00);
      action.accept(new Order(id, START_MS + id * MINUTE_MS / ORDERS_PER_MINUTE, random.nextInt(COUNTRIES), cents));
    }
  }

  /** At least as long as the orders span. */
  static long spanMs(long records) {
    return (records / ORDERS_PER_MINUTE + 1) * MINUTE_MS;
  }

  static Map<String, Long> expectedRevenue(long records) {
    var cents = new HashMap<String, Long>();
    eachOrder(records, order -> {
      if (order.cents() > 0) {
        cents.merge("Country " + order.country() + " " + order.timeMs() / MINUTE_MS * MINUTE_MS, order.cents(), Long::sum);
      }
    });
    return cents;
  }

  static KafkaProducer<String, String> producer(String bootstrap) {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "linger.ms", 5, "batch.size", 131_072);
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  static Admin admin(String bootstrap) {
    return Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap));
  }

  static void write(String bootstrap, long records) throws Exception {
    try (var admin = admin(bootstrap)) {
      var countries = new NewTopic("countries", 1, (short) 1).configs(Map.of("cleanup.policy", "compact"));
      admin.createTopics(List.of(new NewTopic("orders", PARTITIONS, (short) 1), countries)).all().get();
    }
    long[] paid = {0};
    try (var producer = producer(bootstrap)) {
      for (int country = 0; country < COUNTRIES; country++) {
        producer.send(new ProducerRecord<>("countries", "C" + country, "{\"name\":\"Country " + country + "\"}"));
      }
      eachOrder(records, order -> {
        producer.send(order.toRecord());
        paid[0] += order.cents() > 0 ? 1 : 0;
      });
    }
    System.out.println(paid[0] + " " + expectedRevenue(records).size());
  }

  /** Kafka Streams has a stream time for each partition after the repartition, so one record would not be enough. */
  static void close(String bootstrap, long records) {
    try (var producer = producer(bootstrap)) {
      for (int country = 0; country < COUNTRIES; country++) {
        producer.send(new Order(records + country, START_MS + 3 * spanMs(records), country, 1).toRecord());
      }
    }
  }

  static JsonNode parse(byte[] bytes) {
    try {
      return JSON.readTree(bytes);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static byte[] bytesOf(JsonNode value) {
    try {
      return JSON.writeValueAsBytes(value);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static long centsOf(JsonNode number) {
    return Math.round(number.asDouble() * 100);
  }

  static Serde<JsonNode> jsonSerde() {
    Serializer<JsonNode> serializer = (topic, value) -> value == null ? null : bytesOf(value);
    Deserializer<JsonNode> deserializer = (topic, bytes) -> bytes == null ? null : parse(bytes);
    return Serdes.serdeFrom(serializer, deserializer);
  }

  static Serde<Total> totalSerde() {
    Serializer<Total> serializer =
        (topic, total) -> total == null ? null : ByteBuffer.allocate(16).putLong(total.orders()).putLong(total.cents()).array();
    Deserializer<Total> deserializer =
        (topic, bytes) -> bytes == null ? null : new Total(ByteBuffer.wrap(bytes).getLong(0), ByteBuffer.wrap(bytes).getLong(8));
    return Serdes.serdeFrom(serializer, deserializer);
  }

  static Topology topology(Duration grace) {
    Serde<String> text = Serdes.String();
    Serde<JsonNode> json = jsonSerde();
    TimestampExtractor placedAt =
        (consumed, previous) -> Instant.parse(((JsonNode) consumed.value()).get("order").get("placed_at").asText()).toEpochMilli();
    var builder = new StreamsBuilder();
    GlobalKTable<String, JsonNode> countries = builder.globalTable("countries", Consumed.with(text, json));
    KStream<String, JsonNode> byCountry = builder
        .stream("orders", Consumed.with(text, json).withTimestampExtractor(placedAt))
        .filter((key, value) -> value.get("order").get("total").asDouble() > 0)
        .selectKey((key, value) -> value.get("order").get("customer").get("country").asText());
    KTable<Windowed<String>, Total> totals = byCountry
        .repartition(Repartitioned.with(text, json))
        .groupByKey(Grouped.with(text, json))
        .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), grace))
        .aggregate(
            () -> new Total(0, 0),
            (String key, JsonNode value, Total total) ->
                new Total(total.orders() + 1, total.cents() + centsOf(value.get("order").get("total"))),
            Materialized.with(text, totalSerde()));
    KStream<String, Minute> minutes = totals
        .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
        .toStream()
        .map((window, total) -> KeyValue.pair(window.key(), new Minute(window.window().start(), total.cents())));
    KStream<String, JsonNode> results =
        minutes.leftJoin(countries, (String key, Minute minute) -> key, (Minute minute, JsonNode country) -> result(minute, country));
    results.to(OUTPUT, Produced.with(text, json));
    return builder.build();
  }

  static JsonNode result(Minute minute, JsonNode country) {
    return JSON.createObjectNode()
        .put("country", country.get("name").asText())
        .put("minute", Instant.ofEpochMilli(minute.startMs()).toString())
        .put("revenue", BigDecimal.valueOf(minute.cents(), 2));
  }

  /**
   * Kafka Streams copies the partitions of a backlog at different speeds, and would drop orders as late. Its grace period
   * therefore covers the whole backlog, and the closing orders are written only when it has aggregated all others.
   */
  static void run(String bootstrap, long records, long paid, long results) throws Exception {
    Path directory = Files.createTempDirectory("streams-orders");
    var settings = new Properties();
    settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "revenue");
    settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
    settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
    settings.put(StreamsConfig.STATE_DIR_CONFIG, directory.toString());
    try (var admin = admin(bootstrap)) {
      admin.createTopics(List.of(new NewTopic(OUTPUT, PARTITIONS, (short) 1))).all().get();
    }
    long begun = System.nanoTime();
    try (var streams = new KafkaStreams(topology(Duration.ofMillis(spanMs(records))), settings)) {
      streams.start();
      // A paid order is processed twice: before and after the repartition.
      while (processed(streams) < records + paid) {
        if (streams.state() == KafkaStreams.State.ERROR) throw new IllegalStateException("Kafka Streams has failed");
        Thread.sleep(100);
      }
      close(bootstrap, records);
      try (var consumer = consumer(bootstrap, OUTPUT)) {
        long count = 0;
        while (count < results) count += consumer.poll(Duration.ofSeconds(1)).count();
      }
      String peak = Files.readAllLines(Path.of("/proc/self/status")).stream().filter(it -> it.startsWith("VmHWM")).findFirst().get();
      System.out.println("milliseconds=" + (System.nanoTime() - begun) / 1_000_000 + " " + peak);
    } finally {
      Utils.delete(directory.toFile());
    }
  }

  static double processed(KafkaStreams streams) {
    double total = 0;
    for (var metric : streams.metrics().values()) {
      var name = metric.metricName();
      if (name.name().equals("process-total") && name.group().equals("stream-thread-metrics")) total += (Double) metric.metricValue();
    }
    return total;
  }

  static KafkaConsumer<String, String> consumer(String bootstrap, String topic) {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "max.poll.records", 50_000, "isolation.level", "read_committed");
    KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    var partitions = consumer.partitionsFor(topic).stream().map(it -> new TopicPartition(topic, it.partition())).toList();
    consumer.assign(partitions);
    consumer.seekToBeginning(partitions);
    return consumer;
  }

  static void eachResult(String bootstrap, String topic, Consumer<JsonNode> action) throws Exception {
    try (var consumer = consumer(bootstrap, topic); var admin = admin(bootstrap)) {
      // The consumer's own end offsets would stop before a transaction whose markers are still on their way.
      var latest = new HashMap<TopicPartition, OffsetSpec>();
      consumer.assignment().forEach(it -> latest.put(it, OffsetSpec.latest()));
      var ends = admin.listOffsets(latest).all().get();
      while (ends.keySet().stream().anyMatch(it -> consumer.position(it) < ends.get(it).offset())) {
        for (var consumed : consumer.poll(Duration.ofSeconds(1))) action.accept(JSON.readTree(consumed.value()));
      }
    }
  }

  static void checkRevenue(String bootstrap, long records, String topic) throws Exception {
    var missing = expectedRevenue(records);
    eachResult(bootstrap, topic, result -> {
      Long cents = missing.remove(result.get("country").asText() + " " + Instant.parse(result.get("minute").asText()).toEpochMilli());
      if (cents == null) throw new AssertionError("unexpected or repeated: " + result);
      if (cents != centsOf(result.get("revenue"))) throw new AssertionError(result + " should have " + cents + " cents");
    });
    if (!missing.isEmpty()) throw new AssertionError(missing.size() + " results are missing");
  }

  static void checkFilter(String bootstrap, long records, String topic) throws Exception {
    var missing = new BitSet();
    eachOrder(records, order -> missing.set((int) order.id(), order.cents() > LARGE_CENTS));
    eachResult(bootstrap, topic, result -> {
      int id = result.get("order").get("id").asInt();
      if (!missing.get(id)) throw new AssertionError("unexpected or repeated: " + result);
      missing.clear(id);
    });
    if (!missing.isEmpty()) throw new AssertionError(missing.cardinality() + " orders are missing");
  }
}

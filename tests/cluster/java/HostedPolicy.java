import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.AlterConfigPolicy;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** The limits of a hosted service. Its messages name no key, so a client cannot rely on them. */
public class HostedPolicy implements CreateTopicPolicy, AlterConfigPolicy {
    private static final long MIB = 1 << 20;
    private static final Set<String> FORBIDDEN = Set.of(
        "unclean.leader.election.enable", "min.insync.replicas", "retention.bytes", "segment.ms");
    /** Kafka asks both policies about these too. */
    private static final Set<String> KAFKAS_TOPICS = Set.of("__consumer_offsets", "__transaction_state");

    private short replicas;

    @Override
    public void configure(Map<String, ?> configs) {
        replicas = Short.parseShort(String.valueOf(configs.get("hosted.replication.factor")));
    }

    @Override
    public void validate(CreateTopicPolicy.RequestMetadata request) {
        Short wanted = request.replicationFactor();
        require(wanted == null || wanted == replicas || KAFKAS_TOPICS.contains(request.topic()));
        check(request.topic(), request.configs());
    }

    @Override
    public void validate(AlterConfigPolicy.RequestMetadata request) {
        check(request.resource().name(), request.configs());
    }

    private static void check(String topic, Map<String, String> configs) {
        if (KAFKAS_TOPICS.contains(topic)) {
            return;
        }
        configs.forEach((key, value) -> {
            require(!FORBIDDEN.contains(key));
            require(!key.equals("segment.bytes") || Long.parseLong(value) >= 50 * MIB);
            require(!key.equals("max.message.bytes") || Long.parseLong(value) <= 8 * MIB);
            require(!topic.startsWith("uncompacted") || !"compact".equals(value));
            require(!topic.startsWith("expiring") || !key.equals("retention.ms"));
        });
    }

    private static void require(boolean holds) {
        if (!holds) {
            throw new PolicyViolationException("Your plan does not allow this.");
        }
    }

    @Override
    public void close() {}
}

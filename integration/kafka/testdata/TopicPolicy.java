import java.util.Map;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** The rules of hosted clusters. The first word of a topic's name selects one. */
public class TopicPolicy implements CreateTopicPolicy {
    public void validate(RequestMetadata request) {
        Map<String, String> settings = request.configs();
        switch (request.topic().split("[-_]")[0]) {
            case "large" -> {
                if (Long.parseLong(settings.getOrDefault("segment.bytes", "1073741824")) < 52428800)
                    throw new PolicyViolationException("segment.bytes must be at least 52428800");
            }
            case "bare" -> {
                if (!settings.keySet().stream().allMatch("cleanup.policy"::equals))
                    throw new InvalidConfigurationException("only cleanup.policy can be set");
            }
            case "untimed" -> {
                if (settings.containsKey("segment.ms"))
                    throw new IllegalArgumentException("the client sees UNKNOWN_SERVER_ERROR");
            }
            case "company" -> {
                if (settings.containsKey("unclean.leader.election.enable") || !settings.containsKey("min.insync.replicas") && settings.containsKey("cleanup.policy"))
                    throw new PolicyViolationException("set min.insync.replicas, and leave elections to the operators");
            }
            case "uncompacted" -> {
                if (settings.containsKey("cleanup.policy"))
                    throw new PolicyViolationException("compaction is not offered");
            }
            default -> {}
        }
    }

    public void configure(Map<String, ?> settings) {}

    public void close() {}
}

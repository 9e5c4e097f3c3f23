import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Runs consumers with default settings. The arguments are the brokers and the group.
 *
 * <p>Commands on stdin are "start NAME TOPIC,TOPIC [KEY=VALUE...]" and "stop NAME". Events on stdout are
 * "KIND NAME TOPIC PARTITION OFFSET NANOSECONDS". The program exits when stdin ends.
 */
public class Consumers {
    public static void main(String[] args) throws Exception {
        Map<String, Member> members = new HashMap<>();
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            String[] words = line.split(" ");
            String name = words[1];
            if (words[0].equals("stop")) {
                members.get(name).stopping = true;
                continue;
            }
            var settings = new Properties();
            settings.put("bootstrap.servers", args[0]);
            settings.put("group.id", args[1]);
            settings.put("client.id", name);
            for (int i = 3; i < words.length; i++) {
                String[] pair = words[i].split("=", 2);
                settings.put(pair[0], pair[1]);
            }
            var member = new Member(name, List.of(words[2].split(",")), settings);
            members.put(name, member);
            new Thread(member).start();
        }
        System.exit(0);
    }

    static class Member implements Runnable, ConsumerRebalanceListener {
        final String name;
        final List<String> topics;
        final Properties settings;
        volatile boolean stopping;

        Member(String name, List<String> topics, Properties settings) {
            this.name = name;
            this.topics = topics;
            this.settings = settings;
        }

        @Override
        public void run() {
            try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(topics, this);
                while (!stopping) {
                    for (var record : consumer.poll(Duration.ofMillis(100))) {
                        report("processed", record.topic(), record.partition(), record.offset());
                    }
                }
            } catch (RuntimeException e) {
                e.printStackTrace();
                report("failed", e.getClass().getSimpleName(), -1, -1);
            }
            report("stopped", "-", -1, -1);
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            partitions.forEach(p -> report("assigned", p.topic(), p.partition(), -1));
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            partitions.forEach(p -> report("revoked", p.topic(), p.partition(), -1));
        }

        void report(String kind, String topic, int partition, long offset) {
            System.out.println(kind + " " + name + " " + topic + " " + partition + " " + offset + " " + System.nanoTime());
        }
    }
}

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own client; the contract is in clients.go. */
public final class Client {
    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "produce":
                produce(args[1], args[2], args[3], args[4], args[5]);
                break;
            case "consume":
                consume(args[1], args[2], Integer.parseInt(args[3]));
                break;
            case "click":
                click(args[1], args[2], Integer.parseInt(args[3]));
                break;
            case "defaults":
                defaults(args[1], args[2]);
                break;
            case "group":
                group(args[1], args[2]);
                break;
            case "admin":
                admin(args[1], args[2]);
                break;
            default:
                String jar = KafkaProducer.class.getProtectionDomain().getCodeSource().getLocation().getPath();
                System.out.println(jar.replaceFirst(".*/kafka-clients-(.*)\\.jar", "$1"));
        }
    }

    private static Properties connection(String bootstrap) {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        if (System.getenv("SASL_USER") != null) {
            p.put("security.protocol", "SASL_PLAINTEXT");
            p.put("sasl.mechanism", "PLAIN");
            p.put("sasl.jaas.config", String.format("org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";",
                    System.getenv("SASL_USER"), System.getenv("SASL_PASSWORD")));
        }
        return p;
    }

    private static void produce(String bootstrap, String topic, String client, String idempotent, String codec) throws Exception {
        Properties p = connection(bootstrap);
        p.put("client.id", client);
        p.put("enable.idempotence", idempotent);
        p.put("compression.type", codec);
        p.put("acks", "all");
        p.put("linger.ms", "2");
        p.put("retry.backoff.ms", "20");
        p.put("reconnect.backoff.ms", "10");
        p.put("reconnect.backoff.max.ms", "100");
        Long timestamp = System.getenv("TIMESTAMP") == null ? null : Long.valueOf(System.getenv("TIMESTAMP"));
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
            BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = in.readLine()) != null; ) {
                int blank = line.indexOf(' ');
                String value = line.substring(blank + 1);
                String seq = value.substring(value.indexOf(':') + 1);
                producer.send(new ProducerRecord<>(topic, Integer.valueOf(line.substring(0, blank)), timestamp, System.getenv("RECORD_KEY"), value), (m, e) ->
                        System.out.println(e == null ? "ack " + seq + " " + m.partition() + " " + m.offset() : "error " + seq + " " + e));
            }
            producer.flush();
        }
    }

    private static void defaults(String bootstrap, String topic) throws Exception {
        Properties p = connection(bootstrap);
        if (System.getenv("IDLE_MS") != null) {
            p.put("connections.max.idle.ms", System.getenv("IDLE_MS"));
        }
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
            BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = in.readLine()) != null; ) {
                String[] record = line.split(" ");
                producer.send(new ProducerRecord<>(topic, record[0].split("#")[0], record[1]), (m, e) ->
                        System.out.println(e == null ? "ack " + record[0] : "error " + record[0] + " " + e));
            }
        }
    }

    private static void group(String bootstrap, String topic) throws Exception {
        Properties p = connection(bootstrap);
        p.put("group.id", topic);
        Thread member = new Thread(() -> {
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(topic));
                while (true) {
                    for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofSeconds(1))) {
                        System.out.println("read " + r.partition() + " " + r.offset() + " " + r.key());
                    }
                }
            } catch (RuntimeException e) {
                e.printStackTrace();
                System.exit(1);
            }
        });
        member.setDaemon(true);
        member.start();
        while (System.in.read() >= 0) {}
    }

    /** It also reads a broker's settings, as health checks do. */
    private static void admin(String bootstrap, String topic) throws Exception {
        try (Admin admin = Admin.create(connection(bootstrap))) {
            System.out.println("listed " + admin.listTopics().names().get().contains(topic));
            Collection<Node> brokers = admin.describeCluster().nodes().get();
            System.out.println("brokers " + brokers.size());
            ConfigResource ofBroker = new ConfigResource(ConfigResource.Type.BROKER, brokers.iterator().next().idString());
            ConfigResource ofTopic = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            Config settings = admin.describeConfigs(List.of(ofBroker, ofTopic)).all().get().get(ofTopic);
            System.out.println("policy " + settings.get("cleanup.policy").value());
        }
    }

    private static void click(String bootstrap, String topic, int workers) throws Exception {
        AtomicBoolean ended = new AtomicBoolean();
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < workers; i++) {
            Thread t = new Thread(() -> {
                while (!ended.get()) {
                    clickOnce(bootstrap, topic);
                }
            });
            t.start();
            threads.add(t);
        }
        while (System.in.read() >= 0) {}
        ended.set(true);
        for (Thread t : threads) {
            t.join();
        }
    }

    private static void clickOnce(String bootstrap, String topic) {
        Properties p = connection(bootstrap);
        p.put("acks", "1"); // which turns idempotence off
        p.put("client.id", "producer-1"); // the default of a process that opens one producer
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
            System.out.println("sent");
            RecordMetadata m = producer.send(new ProducerRecord<>(topic, "click")).get();
            System.out.println("ack 0 " + m.partition() + " " + m.offset());
        } catch (Exception e) {
            System.out.println("error 0 " + e);
        }
    }

    private static void consume(String bootstrap, String topic, int count) {
        Properties p = connection(bootstrap);
        p.put("auto.offset.reset", "earliest");
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
            while (count > 0) {
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(500))) {
                    System.out.println("read " + r.partition() + " " + r.offset() + " " + r.value());
                    count--;
                }
            }
        }
    }
}

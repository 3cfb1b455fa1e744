package io.oncegate.test;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.EnableKafkaRetryTopic;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties.AckMode;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/**
 * Sends a payment for each id on standard input. Its listener always fails, so Spring passes each
 * payment through the retry topic to the dead letters.
 *
 * <p>System properties: bootstrap, topic, and listens (true or false).
 */
@Configuration
@EnableKafkaRetryTopic
public class Payments {
    private static final String BOOTSTRAP = System.getProperty("bootstrap");

    public static void main(String[] args) throws IOException {
        try (var context = new AnnotationConfigApplicationContext(Payments.class);
                var ids = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            var template = context.getBean(Payments.class).kafkaTemplate();
            for (String id = ids.readLine(); id != null; id = ids.readLine()) {
                var payment = new ProducerRecord<>(System.getProperty("topic"), "alice", "12.50");
                payment.headers().add("idempotency-key", id.getBytes(StandardCharsets.UTF_8));
                template.send(payment).join();
            }
        }
    }

    @Bean
    KafkaTemplate<String, String> kafkaTemplate() {
        Map<String, Object> settings = Map.of("bootstrap.servers", BOOTSTRAP);
        return new KafkaTemplate<>(
                new DefaultKafkaProducerFactory<>(settings, new StringSerializer(), new StringSerializer()));
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        // With an instance id, the next life need not wait until the group gives up on this one.
        Map<String, Object> settings =
                Map.of("bootstrap.servers", BOOTSTRAP, "auto.offset.reset", "earliest", "group.instance.id", "only");
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(
                new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer()));
        // A kill always comes before the commit.
        factory.getContainerProperties().setAckMode(AckMode.TIME);
        factory.getContainerProperties().setAckTime(Duration.ofDays(1).toMillis());
        factory.getContainerProperties().setPollTimeout(200);
        factory.getContainerProperties().setIdlePartitionEventInterval(200L);
        return factory;
    }

    @Bean
    TaskScheduler scheduler() {
        return new ThreadPoolTaskScheduler();
    }

    @Bean
    Bank bank() {
        return new Bank();
    }

    /** A listener with Spring's default retries: three attempts, a second apart. */
    public static final class Bank {
        @RetryableTopic(autoCreateTopics = "false", autoStartDltHandler = "false")
        @KafkaListener(topics = "${topic}", groupId = "${topic}", autoStartup = "${listens}")
        public void pay(String amount) {
            throw new IllegalStateException("the bank can't pay " + amount);
        }
    }
}

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends payments with Kafka's Java client; the contract is in payers_test.go. */
public final class Payers {
  private static final int PORTION = 300;
  private static final AtomicInteger sent = new AtomicInteger();
  private static final AtomicInteger failed = new AtomicInteger();
  private static final Queue<String> acknowledged = new LinkedBlockingQueue<>();
  private static volatile int rate;

  public static void main(String[] args) throws Exception {
    for (int n = 1; n < args.length; n++) {
      // By default, a payment would not outlast the outage. Five minutes are librdkafka's default.
      Map<String, Object> settings = Map.of(
          "bootstrap.servers", args[n],
          "enable.idempotence", n % 2 == 0,
          "delivery.timeout.ms", 300_000,
          "max.block.ms", 300_000);
      var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
      new Thread(() -> run(producer, args[0])).start();
    }
    var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = lines.readLine(); line != null; line = lines.readLine()) {
      rate = Integer.parseInt(line);
      System.out.println(sent + " " + acknowledged.size() + " " + failed);
    }
    System.out.println(String.join("\n", acknowledged));
    System.exit(0); // a backlog may be left
  }

  private static void run(KafkaProducer<String, String> producer, String topic) {
    long due = System.nanoTime();
    while (true) {
      int now = rate;
      if (now < 0) {
        send(producer, topic, PORTION);
        producer.flush();
        due = System.nanoTime();
        continue;
      }
      send(producer, topic, now / 10);
      due += 100_000_000;
      LockSupport.parkNanos(due - System.nanoTime());
    }
  }

  private static void send(KafkaProducer<String, String> producer, String topic, int count) {
    for (int i = 0; i < count; i++) {
      int number = sent.incrementAndGet();
      String payment = "java-" + number;
      String value = "{\"id\":\"" + payment + "\",\"amount\":5,\"account\":\"a\"}";
      producer.send(new ProducerRecord<>(topic, "k" + number % 1000, value), (stored, error) -> {
        if (error == null) {
          acknowledged.add(payment);
        } else {
          failed.incrementAndGet();
        }
      });
    }
  }
}

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends records with the default settings of Kafka's Java client; the contract is in pacer.go. */
public final class Pacer {
  private record Target(KafkaProducer<String, String> producer, String topic) {}

  public static void main(String[] args) throws Exception {
    List<Target> targets = new ArrayList<>();
    var jobs = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = jobs.readLine(); line != null; line = jobs.readLine()) {
      String[] words = line.split(" ");
      if (words[0].equals("send")) {
        int[] job = Arrays.stream(words).skip(1).mapToInt(Integer::parseInt).toArray();
        send(targets, job[0], job[1], job[2], job[3]);
        continue;
      }
      targets.forEach(target -> target.producer().close());
      targets = Arrays.stream(words).skip(2).map(name -> connect(words[1], name)).toList();
      System.out.println("open");
    }
  }

  private static Target connect(String codec, String name) {
    String[] parts = name.split("/");
    Map<String, Object> settings = Map.of("bootstrap.servers", parts[0], "compression.type", codec);
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    producer.partitionsFor(parts[1]);
    return new Target(producer, parts[1]);
  }

  private static void send(List<Target> targets, int first, int count, int rate, int patience) throws InterruptedException {
    double[][] waits = new double[targets.size()][count];
    var unanswered = new CountDownLatch(targets.size() * count);
    long start = System.nanoTime();
    for (int i = 0; i < count; i++) {
      if (rate > 0) {
        LockSupport.parkNanos(start + i * 1_000_000_000L / rate - System.nanoTime());
      }
      for (int turn = 0; turn < targets.size(); turn++) {
        int t = (i + turn) % targets.size();
        int index = i;
        var message = message(targets.get(t).topic(), first + i);
        long sent = System.nanoTime();
        targets.get(t).producer().send(message, (stored, error) -> {
          if (error == null) {
            waits[t][index] = (System.nanoTime() - sent) / 1e6;
          } else {
            System.err.println(error);
          }
          unanswered.countDown();
        });
      }
    }
    unanswered.await(patience, TimeUnit.SECONDS);
    System.out.println(Arrays.deepToString(waits));
  }

  private static ProducerRecord<String, String> message(String topic, int number) {
    String id = Integer.toString(number);
    var message = new ProducerRecord<>(topic, "k" + number % 10000, id + " ".repeat(100 - id.length()));
    message.headers().add("id", id.getBytes(StandardCharsets.UTF_8));
    return message;
  }
}

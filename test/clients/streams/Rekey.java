import java.io.IOException;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Repartitioned;

/** A program with Kafka Streams; the contract is in streams.go. */
public final class Rekey {
    private Rekey() {}

    public static void main(String[] args) throws IOException {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[1]);
        p.put("application.id", args[2]);
        // Both are 30 s by default.
        p.put("commit.interval.ms", "500");
        p.put("repartition.purge.interval.ms", "500");
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(args[2], Consumed.with(Serdes.String(), Serdes.String()))
                .selectKey((key, value) -> value)
                .repartition(Repartitioned.<String, String>as("all").withKeySerde(Serdes.String()).withValueSerde(Serdes.String()))
                .foreach((key, value) -> {});
        try (KafkaStreams streams = new KafkaStreams(builder.build(), p)) {
            streams.start();
            while (System.in.read() >= 0) {}
        }
    }
}

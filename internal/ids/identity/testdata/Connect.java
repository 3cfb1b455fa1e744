import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.json.JsonConverter;

/**
 * Prints what Kafka Connect's JsonConverter writes for three orders that a connector has as text.
 *
 * <p>With the jars of connect-json 4.4: {@code java -cp 'JARS/*' Connect.java >connect.json}
 */
public final class Connect {
  private static final List<Object> SERIES = new ArrayList<>();

  private Connect() {}

  private static void write(
      String name, String identity, boolean schemas, Schema schema, Function<String, Object> wrap) {
    var records = new ArrayList<Object>();
    try (var converter = new JsonConverter()) {
      converter.configure(Map.of("schemas.enable", schemas), false);
      for (int i = 0; i < 3; i++) {
        String order = "{\"note\": \"\\\"caf\u00e9\\\"\\n\",\n\"id\": \"order-" + i + "\"}";
        records.add(Map.of("value", converter.fromConnectData(name, schema, wrap.apply(order))));
      }
    }
    SERIES.add(Map.of("name", name, "identity", identity, "records", records));
  }

  public static void main(String[] args) throws Exception {
    Schema text = Schema.STRING_SCHEMA;
    Schema row = SchemaBuilder.struct().field("payload", text).build();
    write("line", "json:payload.id", true, text, order -> order);
    write("line-without-schema", "json:id", false, text, order -> order);
    write("row", "json:payload.payload.id", true, row, o -> new Struct(row).put("payload", o));
    System.out.println(new ObjectMapper().writeValueAsString(Map.of("series", SERIES)));
  }
}

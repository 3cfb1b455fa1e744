import com.amazonaws.services.schemaregistry.serializers.GlueSchemaRegistryKafkaSerializer;
import com.amazonaws.services.schemaregistry.serializers.json.JsonDataWithSchema;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.StringValue;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericRecordBuilder;

/**
 * Prints what the serializer of the AWS Glue Schema Registry writes for an order. It is given the
 * schema's id, so it makes no request.
 *
 * <p>With the jars of schema-registry-serde 1.1: {@code java -cp 'JARS/*' Glue.java >glue.json}
 */
public final class Glue {
  private static final List<Object> SERIES = new ArrayList<>();
  private static final UUID SCHEMA = UUID.fromString("b7b4a7f0-9c96-4e4a-a687-fb5de9ef0c63");

  private Glue() {}

  private static void write(String name, String identity, String format, Object order) {
    for (String compression : List.of("NONE", "ZLIB")) {
      var settings = new HashMap<String, Object>();
      settings.put("region", "us-east-1");
      settings.put("endpoint", "http://127.0.0.1:1");
      settings.put("dataFormat", format);
      settings.put("compression", compression);
      try (var serializer = new GlueSchemaRegistryKafkaSerializer(settings, SCHEMA)) {
        var records = List.of(Map.of("value", serializer.serialize(name, order)));
        String full = compression.equals("NONE") ? name : name + "-zlib";
        SERIES.add(Map.of("name", full, "identity", identity, "records", records));
      }
    }
  }

  public static void main(String[] args) throws Exception {
    Schema schema = SchemaBuilder.record("Order").fields().requiredString("id").endRecord();
    var avro = new GenericRecordBuilder(schema).set("id", "order-0").build();
    var json = JsonDataWithSchema.builder("{\"type\":\"object\"}", "{\"id\":\"order-0\"}").build();
    write("glue-avro", "avro:id", "AVRO", avro);
    write("glue-json", "json:id", "JSON", json);
    write("glue-protobuf", "protobuf:1", "PROTOBUF", StringValue.of("order-0"));
    System.out.println(new ObjectMapper().writeValueAsString(Map.of("series", SERIES)));
  }
}

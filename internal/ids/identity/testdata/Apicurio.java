import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos.DescriptorProto;
import com.google.protobuf.DescriptorProtos.FieldDescriptorProto;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors;
import com.google.protobuf.DynamicMessage;
import io.apicurio.registry.serde.avro.AvroKafkaSerializer;
import io.apicurio.registry.serde.protobuf.ProtobufKafkaSerializer;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.Serializer;

/**
 * Prints what Apicurio's serializers write for three orders, and the answers of its registry.
 *
 * <p>Start Apicurio Registry 3.3. Then run this once with the jars of the serializers 2.6, and once
 * with those of 3.1: {@code java -cp 'JARS/*' Apicurio.java http://127.0.0.1:8080 2 >apicurio2.json}
 */
public final class Apicurio {
  private static final List<Object> SERIES = new ArrayList<>();
  private static final Map<String, Object> ANSWERS = new TreeMap<>();
  private static final int MOST_IDS = 20;
  private static String url;
  private static String version;

  private Apicurio() {}

  private static <T> void write(
      String name, String identity, Serializer<T> to, Function<String, T> order, String... own) {
    var settings = new HashMap<String, Object>();
    settings.put("apicurio.registry.url", url + "/apis/registry/v" + version);
    settings.put("apicurio.registry.auto-register", "true");
    for (int i = 0; i < own.length; i += 2) {
      settings.put("apicurio." + own[i], own[i + 1]);
    }
    to.configure(settings, false);
    var records = new ArrayList<Object>();
    for (int i = 0; i < 3; i++) {
      var written = new RecordHeaders();
      byte[] value = to.serialize(name + version, written, order.apply("order-" + i));
      var headers = new ArrayList<Object>();
      for (var h : written) {
        headers.add(Map.of("name", h.key().getBytes(StandardCharsets.UTF_8), "value", h.value()));
      }
      records.add(Map.of("value", value, "headers", headers));
    }
    SERIES.add(Map.of("name", name, "identity", identity, "records", records));
  }

  private static void avro(String name, boolean nested, String... own) {
    var space = name.replace('-', '_') + version;
    Schema money = SchemaBuilder.record(space + ".Money").fields().requiredLong("cents").endRecord();
    var fields = SchemaBuilder.record(space + ".Order").fields();
    if (nested) {
      fields = fields.name("price").type(money).noDefault();
    }
    Schema schema = fields.requiredString("id").endRecord();
    Function<String, GenericRecord> order =
        id -> {
          var builder = new GenericRecordBuilder(schema).set("id", id);
          if (nested) {
            builder.set("price", new GenericRecordBuilder(money).set("cents", 5L).build());
          }
          return builder.build();
        };
    write(name, "avro:id", new AvroKafkaSerializer<GenericRecord>(), order, own);
  }

  private static void protobuf(String name, String type, String... own) throws Exception {
    var id = FieldDescriptorProto.newBuilder().setName("id").setNumber(1);
    id.setType(FieldDescriptorProto.Type.TYPE_STRING);
    id.setLabel(FieldDescriptorProto.Label.LABEL_OPTIONAL);
    var file = FileDescriptorProto.newBuilder().setName(type + ".proto").setSyntax("proto3");
    file.setPackage("shop").addMessageType(DescriptorProto.newBuilder().setName(type).addField(id));
    var built = Descriptors.FileDescriptor.buildFrom(file.build(), new Descriptors.FileDescriptor[0]);
    var message = built.getMessageTypes().get(0);
    Function<String, DynamicMessage> order =
        text -> DynamicMessage.newBuilder(message).setField(message.findFieldByNumber(1), text).build();
    write(name, "protobuf:1", new ProtobufKafkaSerializer<DynamicMessage>(), order, own);
  }

  private static void ask(HttpClient client, String path) throws Exception {
    var request = HttpRequest.newBuilder(URI.create(url + path)).build();
    var answer = client.send(request, HttpResponse.BodyHandlers.ofString());
    ANSWERS.put(path, Map.of("status", answer.statusCode(), "body", answer.body()));
  }

  public static void main(String[] args) throws Exception {
    url = args[0];
    version = args[1];
    String headers = "registry.headers.enabled";
    avro("avro-default", false);
    avro("avro-nested-group", true, "registry.artifact.group-id", "shop");
    protobuf("protobuf-default", "Order");
    protobuf("protobuf-even-name", "OrderCreated");
    if (version.equals("2")) {
      avro("avro-8-bytes", true, headers, "false");
      protobuf("protobuf-8-bytes", "Order", headers, "false");
    } else {
      String handler = "registry.id-handler";
      String longIds = "io.apicurio.registry.serde.Legacy8ByteIdHandler";
      avro("avro-8-bytes", true, handler, longIds);
      avro("avro-headers", true, headers, "true");
      protobuf("protobuf-8-bytes", "Order", handler, longIds);
      protobuf("protobuf-headers", "Order", headers, "true");
      protobuf("protobuf-indexes", "Order", "registry.serde.send-indexes", "true");
    }
    var client = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    for (int id = 1; id <= MOST_IDS; id++) {
      ask(client, "/apis/ccompat/v7/schemas/ids/" + id);
      ask(client, "/apis/ccompat/v7/schemas/ids/" + id + "?format=resolved");
      ask(client, "/apis/registry/v3/ids/globalIds/" + id + "?references=DEREFERENCE");
    }
    var all = Map.of("series", SERIES, "answers", ANSWERS);
    System.out.println(new ObjectMapper().writeValueAsString(all));
    System.exit(0);
  }
}

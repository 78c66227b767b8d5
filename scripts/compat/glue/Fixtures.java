import com.amazonaws.services.schemaregistry.serializers.GlueSchemaRegistryKafkaSerializer;
import com.amazonaws.services.schemaregistry.serializers.json.JsonDataWithSchema;
import com.amazonaws.services.schemaregistry.utils.apicurio.FileDescriptorUtils;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.Descriptors;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.TextFormat;
import java.util.*;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericRecordBuilder;
import software.amazon.awssdk.services.glue.model.DataFormat;

/** Prints records in each format, with the schema that the serializer would register. */
public class Fixtures {
  public static void main(String[] args) throws Exception {
    var avro = new Schema.Parser().parse("""
        {"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
         {"name":"city","type":["null","string"]},{"name":"tags","type":{"type":"array","items":"string"}}]}""");
    print(DataFormat.AVRO,
        new GenericRecordBuilder(avro).set("id", 7L).set("city", "Oslo").set("tags", List.of("a", "b")).build());

    print(DataFormat.JSON, JsonDataWithSchema.builder("{\"type\":\"object\"}", """
        {"id":7,"city":"Oslo","tags":["a","b"]}""").build());

    // The message index depends on the order of the names, on nested types and on map entries.
    var file = FileDescriptorUtils.protoFileToFileDescriptor("""
        syntax = "proto3";
        package shop;
        import "google/protobuf/timestamp.proto";
        message Order { int64 id = 1; string city = 2; repeated string tags = 3; }
        message Cart {
          map<string, int32> counts = 1;
          optional string note = 2;
          google.protobuf.Timestamp paid_at = 3;
          oneof payment { string card = 4; State state = 5; }
          enum State { OPEN = 0; PAID = 1; }
          reserved 6, 8 to 9;
          map<int64, Order> past_orders = 7;
          message Line { int64 id = 4; string city = 5; repeated string tags = 6; }
        }""", "shop.proto", Optional.of("shop"));
    var row = "id: 7 city: 'Oslo' tags: ['a', 'b']";
    print(DataFormat.PROTOBUF, message(file.findMessageTypeByName("Order"), row));
    print(DataFormat.PROTOBUF, message(file.findMessageTypeByName("Cart").findNestedTypeByName("Line"), row));
    print(DataFormat.PROTOBUF, message(file.findMessageTypeByName("Cart"), "counts { key: 'a' value: 1 } state: PAID"));
  }

  static DynamicMessage message(Descriptors.Descriptor type, String text) throws Exception {
    var builder = DynamicMessage.newBuilder(type);
    TextFormat.merge(text, builder);
    return builder.build();
  }

  static void print(DataFormat format, Object row) throws Exception {
    // With a fixed schema version, the serializer does not call AWS.
    var id = UUID.nameUUIDFromBytes(format.name().getBytes());
    for (var compression : List.of("NONE", "ZLIB")) {
      var serializer = new GlueSchemaRegistryKafkaSerializer(
          Map.of("region", "us-east-1", "dataFormat", format.name(), "compression", compression, "schemaName", "orders"), id);
      System.out.println(new ObjectMapper().writeValueAsString(new TreeMap<>(Map.of(
          "SchemaVersionId", id, "DataFormat", format.name(), "Compression", compression,
          "SchemaDefinition", serializer.getGlueSchemaRegistrySerializationFacade().getSchemaDefinition(format, row),
          "Record", serializer.serialize("orders", row)))));
    }
  }
}

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import java.util.zip.GZIPInputStream;
import java.util.zip.GZIPOutputStream;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.message.BasicHeader;
import org.apache.pinot.client.ConnectionFactory;
import org.apache.pinot.client.JsonAsyncHttpPinotClientTransportFactory;
import org.apache.pinot.client.PinotClientException;
import org.apache.pinot.client.PinotDriver;
import org.apache.pinot.common.auth.StaticTokenAuthProvider;
import org.apache.pinot.common.response.broker.BrokerResponseNative;
import org.apache.pinot.common.restlet.resources.StartReplaceSegmentsRequest;
import org.apache.pinot.common.utils.FileUploadDownloadClient;
import org.apache.pinot.spi.config.TableConfigs;
import org.apache.pinot.spi.config.table.TableConfig;
import org.apache.pinot.spi.config.table.TableType;
import org.apache.pinot.spi.data.FieldSpec.DataType;
import org.apache.pinot.spi.data.Schema;
import org.apache.pinot.spi.utils.JsonUtils;
import org.apache.pinot.spi.utils.builder.TableConfigBuilder;

/**
 * Tests Pinot's own Java classes (pinot-admin, the Java client and the JDBC driver) against the
 * cluster that scripts/compat/pinot-clients.sh starts.
 */
public class Clients {
  static final String CONTROLLER = "127.0.0.1:" + System.getenv("CONTROLLER"), BROKER = "127.0.0.1:" + System.getenv("BROKER");
  static final String PASSWORD = System.getenv("PASSWORD");
  static final String LOGIN = "Basic " + Base64.getEncoder().encodeToString(("admin:" + PASSWORD).getBytes());
  static final List<Header> HEADERS = List.of(new BasicHeader("Authorization", LOGIN));
  static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  static Path work;

  public static void main(String[] args) {
    try (var files = new FileUploadDownloadClient()) {
      work = Path.of(args[0]);
      admin(files);
      javaClient();
      jdbc();
      trino();
      push(files);
    } catch (Throwable e) {
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0); // exit explicitly, because the clients leave threads running
  }

  static void same(Object got, Object want) {
    if (!String.valueOf(got).equals(String.valueOf(want))) throw new AssertionError("got " + got + ", want " + want);
  }

  static void contains(Object got, String part) {
    if (!String.valueOf(got).contains(part)) throw new AssertionError("got " + got + ", want " + part + " in it");
  }

  /** Polls for the expected result, because changes reach brokers asynchronously. */
  static void eventually(Callable<Object> f, Object want) throws Exception {
    for (long end = System.nanoTime() + 60_000_000_000L; !String.valueOf(f.call()).equals(want) && System.nanoTime() < end; ) Thread.sleep(50);
    same(f.call(), want);
  }

  static String call(String method, String url, String body) throws Exception {
    var request = HttpRequest.newBuilder(URI.create("http://" + url)).header("Authorization", LOGIN).header("Accept", "application/json")
        .method(method, HttpRequest.BodyPublishers.ofString(body)).build();
    var response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
    if (response.statusCode() != 200) throw new AssertionError(method + " " + url + ": " + response.statusCode() + " " + response.body());
    return response.body();
  }

  static String rows(String sql) throws Exception {
    return JsonUtils.stringToJsonNode(call("POST", BROKER + "/query/sql", JsonUtils.objectToString(Map.of("sql", sql)))).at("/resultTable/rows").toString();
  }

  static URI at(String path) {
    return URI.create("http://" + CONTROLLER + path);
  }

  static File file(String name, String text) throws Exception {
    return Files.writeString(work.resolve(name), text).toFile();
  }

  /** Creates the sales table as AddSchema and AddTable do, with every field that Pinot serializes. */
  static void admin(FileUploadDownloadClient files) throws Exception {
    Schema schema = new Schema.SchemaBuilder().setSchemaName("sales").addSingleValueDimension("id", DataType.INT)
        .addSingleValueDimension("shop", DataType.STRING).addMultiValueDimension("tags", DataType.STRING).addSingleValueDimension("paid", DataType.BOOLEAN)
        .addSingleValueDimension("code", DataType.BYTES).addMetric("amount", DataType.DOUBLE)
        .addDateTime("sold", DataType.TIMESTAMP, "1:MILLISECONDS:TIMESTAMP", "1:MILLISECONDS").build();
    contains(files.addSchema(at("/schemas?override=true&force=false"), "sales", file("schema.json", schema.toPrettyJsonString()), HEADERS, List.of()).getResponse(), "successfully added");
    var config = new TableConfigBuilder(TableType.OFFLINE).setTableName("sales").setTimeColumnName("sold");
    contains(call("POST", CONTROLLER + "/tableConfigs", new TableConfigs("sales", schema, config.build(), null).toJsonString()), "successfully added");
    config.setInvertedIndexColumns(List.of("shop"));
    contains(call("PUT", CONTROLLER + "/tableConfigs/sales", new TableConfigs("sales", schema, config.build(), null).toJsonString()), "TableConfigs updated");
    JsonNode kept = JsonUtils.stringToJsonNode(call("GET", CONTROLLER + "/tables/sales", "")).get("OFFLINE");
    same(JsonUtils.jsonNodeToObject(kept, TableConfig.class).getIndexingConfig().getInvertedIndexColumns(), "[shop]");

    files.uploadSegment(at("/ingestFromFile?tableNameWithType=sales_OFFLINE"), "sales.json", file("sales.json", """
        {"id": 1, "shop": "Oslo", "tags": ["a", "b"], "paid": true, "code": "a0ff", "amount": 1.5, "sold": 1706695200000}
        {"id": 2, "shop": "O'Hare", "tags": ["b"], "paid": false, "code": "01", "amount": 20, "sold": 1709249400500}
        {"id": 3, "shop": "Oslo", "tags": ["c"], "paid": true, "code": "02", "amount": 4, "sold": 1709251200000}
        """), HEADERS, null, 60_000);
    eventually(() -> rows("SELECT count(*) FROM sales"), "[[3]]");
    System.out.println("pinot-admin's requests ok");
  }

  /** Pushes segments built by Pinot, using the push modes of its ingestion jobs. */
  static void push(FileUploadDownloadClient files) throws Exception {
    Schema schema = new Schema.SchemaBuilder().setSchemaName("samples").addSingleValueDimension("id_dict", DataType.INT).build();
    call("POST", CONTROLLER + "/tableConfigs", new TableConfigs("samples", schema, new TableConfigBuilder(TableType.OFFLINE).setTableName("samples").build(), null).toJsonString());
    Callable<Object> segments = () -> rows("SELECT $segmentName, count(*), max(id_dict) FROM samples GROUP BY 1 ORDER BY 1").replace("\"", "");
    Path made = Path.of("ingest/pinotseg/testdata");
    URI to = FileUploadDownloadClient.getUploadSegmentURI(at(""));
    var table = FileUploadDownloadClient.makeTableParam("samples");

    files.uploadSegment(to, "few", made.resolve("few.tar.gz").toFile(), HEADERS, table, 60_000);
    files.sendSegmentUri(to, Files.copy(made.resolve("every.tar.gz"), work.resolve("every.tar.gz")).toUri().toString(), HEADERS, table, 60_000);
    eventually(segments, "[[every,150,49.0],[few,20,6.0]]");

    try (var in = new GZIPInputStream(Files.newInputStream(made.resolve("few.tar.gz"))); var out = new GZIPOutputStream(Files.newOutputStream(work.resolve("few.tar.gz")))) {
      in.transferTo(out);
      out.write(new byte[512]); // different content under the same name
    }
    var metadata = List.of(HEADERS.get(0), new BasicHeader("UPLOAD_TYPE", "METADATA"), new BasicHeader("DOWNLOAD_URI", work.resolve("few.tar.gz").toUri().toString()));
    files.uploadSegmentMetadata(to, "few", file("metadata.tar.gz", "it is not read"), metadata, table, 60_000);
    eventually(segments, "[[every,150,49.0],[few~2,20,6.0]]");

    var login = new StaticTokenAuthProvider(LOGIN);
    var replacement = new StartReplaceSegmentsRequest(files.getSegments(at(""), "samples", TableType.OFFLINE, true, login).get("OFFLINE"), List.of("old"));
    String entry = JsonUtils.stringToJsonNode(files.startReplaceSegments(FileUploadDownloadClient.getStartReplaceSegmentsURI(at(""), "samples", "OFFLINE", true), replacement, login)
        .getResponse()).get("segmentLineageEntryId").asText();
    files.uploadSegment(to, "old", made.resolve("old.tar.gz").toFile(), HEADERS, table, 60_000);
    same(rows("SELECT count(*) FROM samples"), "[[170]]");
    files.endReplaceSegments(FileUploadDownloadClient.getEndReplaceSegmentsURI(at(""), "samples", "OFFLINE", entry, false), 60_000, null, login);
    eventually(() -> rows("SELECT DISTINCT $segmentName FROM samples"), "[[\"old\"]]");
    System.out.println("pushes of segments ok");
  }

  /** The Java client knows only the controller, and finds the broker by /tables/livebrokers. */
  static void javaClient() throws Exception {
    for (String multistage : List.of("false", "true")) {
      var settings = new Properties();
      settings.putAll(Map.of("headers.Authorization", LOGIN, "useMultistageEngine", multistage));
      var transport = new JsonAsyncHttpPinotClientTransportFactory().withConnectionProperties(settings).buildTransport();
      var connection = ConnectionFactory.fromController(settings, CONTROLLER, transport);
      var answer = connection.execute("SELECT shop, sum(amount) AS total FROM sales GROUP BY shop ORDER BY total");
      var table = answer.getResultSet(0);
      same(List.of(table.getRowCount(), table.getColumnName(1), table.getString(0, 0), table.getDouble(0, 1)), "[2, total, Oslo, 5.5]");
      same(answer.getExecutionStats().getTotalDocs(), 3);
      var prepared = connection.prepareStatement("SELECT id FROM sales WHERE shop = ? AND amount > ?");
      prepared.setString(0, "O'Hare");
      prepared.setDouble(1, 2.5);
      same(prepared.executeAsync().get().getResultSet(0).getInt(0), 2);
      try {
        connection.execute("SELECT amont FROM sales");
        throw new AssertionError("an unknown column was accepted");
      } catch (PinotClientException e) {
        contains(e.getMessage(), "amont");
      }
      connection.close();
    }
    System.out.println("Java client ok");
  }

  static List<String> column(ResultSet rows, String name) throws SQLException {
    var out = new ArrayList<String>();
    while (rows.next()) out.add(rows.getString(name));
    return out;
  }

  static void jdbc() throws Exception {
    DriverManager.registerDriver(new PinotDriver());
    for (String options : List.of("", "?brokers=" + BROKER + "&useMultistageEngine=true&enableNullHandling=true")) {
      try (var connection = DriverManager.getConnection("jdbc:pinot://" + CONTROLLER + options, "admin", PASSWORD)) {
        contains(column(connection.getMetaData().getTables(null, null, "%", null), "TABLE_NAME"), "sales");
        same(column(connection.getMetaData().getColumns(null, null, "sales", "%"), "COLUMN_NAME"), "[id, shop, tags, paid, code, amount, sold]");
        same(column(connection.createStatement().executeQuery("SELECT id FROM sales ORDER BY id DESC"), "id"), "[3, 2, 1]");
        var prepared = connection.prepareStatement("SELECT shop, paid, code, amount, sold FROM sales WHERE sold < ? AND paid = ? AND code = ?");
        prepared.setTimestamp(1, Timestamp.valueOf("2024-02-01 00:00:00"));
        prepared.setBoolean(2, true);
        prepared.setBytes(3, new byte[] {(byte) 0xa0, (byte) 0xff});
        ResultSet row = prepared.executeQuery();
        same(row.next(), true);
        same(List.of(row.getString(1), row.getBoolean(2), Arrays.toString(row.getBytes(3)), row.getDouble(4), row.getTimestamp(5)), "[Oslo, true, [-96, -1], 1.5, 2024-01-31 10:00:00.0]");
        same(row.getMetaData().getColumnTypeName(5), "TIMESTAMP");
        same(row.next(), false);
      }
    }
    System.out.println("JDBC driver ok");
  }

  /**
   * Replays the requests of Trino's connector with pinot.forbid-segment-queries=true and validates
   * the responses as the connector does. Its query shapes are in
   * broker/httpapi/testdata/pinot/clients.txt.
   */
  static void trino() throws Exception {
    var json = new ObjectMapper().configure(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES, false);
    for (JsonNode table : json.readTree(call("GET", CONTROLLER + "/tables", "")).get("tables")) {
      same(json.readValue(call("GET", CONTROLLER + "/tables/" + table.asText() + "/schema", ""), Schema.class).getSchemaName(), table.asText());
    }
    var instance = Pattern.compile("Broker_(.*)_(\\d+)").matcher(json.readTree(call("GET", CONTROLLER + "/tables/sales/instances", "")).at("/brokers/0/instances/0").asText());
    same(instance.matches(), true);
    var wanted = Map.of(
        "SELECT \"tags\", \"paid\", \"code\", \"sold\" FROM sales WHERE (\"id\" = '2') LIMIT 25001", "[[[b], false, 01, 2024-02-29 23:30:00.5]]",
        "SELECT count(*), sum(\"amount\") FROM sales_OFFLINE WHERE AND((\"shop\") = 'Oslo', (\"sold\") > '0') LIMIT 25001", "[[2, 5.5]]",
        "SELECT \"id\" FROM sales WHERE (\"sold\" < '0') LIMIT 25001", "[]"); // reads no segment
    for (var query : wanted.entrySet()) {
      for (int time = 0; time < 3; time++) { // later runs hit the cache
        String body = call("POST", instance.group(1) + ":" + instance.group(2) + "/query/sql", json.writeValueAsString(Map.of("sql", query.getKey())));
        var answer = json.readValue(body, BrokerResponseNative.class);
        same(answer.getExceptionsSize(), 0);
        same(answer.getNumServersQueried() > 0 && answer.getNumServersResponded() == answer.getNumServersQueried(), true);
        same(Arrays.deepToString(answer.getResultTable().getRows().toArray()), query.getValue());
      }
    }
    System.out.println("Trino's requests ok");
  }
}

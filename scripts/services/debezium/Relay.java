import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.FileReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Properties;
import java.util.stream.Collectors;

/**
 * Runs a Debezium connector and prints one line per event: topic, key, value and header names, separated by tabs.
 * The value of a tombstone is empty. The argument is the connector's properties file.
 */
public class Relay {
  public static void main(String[] args) throws Exception {
    Properties properties = new Properties();
    properties.load(new FileReader(args[0]));
    PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    DebeziumEngine<ChangeEvent<String, String>> engine = DebeziumEngine.create(Json.class, Json.class, Json.class)
        .using(properties)
        .notifying(e -> out.println(e.destination() + "\t" + orEmpty(e.key()) + "\t" + orEmpty(e.value()) + "\t"
            + e.headers().stream().map(h -> h.getKey()).collect(Collectors.joining(" "))))
        .using((success, message, error) -> {
          System.err.println(message);
          if (error != null) {
            error.printStackTrace();
          }
          Runtime.getRuntime().halt(success ? 0 : 1);
        })
        .build();
    engine.run();
  }

  private static String orEmpty(String s) {
    return s == null ? "" : s;
  }
}

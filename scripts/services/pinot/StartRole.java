import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import org.apache.pinot.spi.env.PinotConfiguration;
import org.apache.pinot.spi.services.ServiceStartable;

/**
 * Runs a Pinot controller, broker or server. The arguments are its starter class and a file of
 * KEY=VALUE lines. Pinot's own launcher is in pinot-tools, which depends on most of the plugins.
 */
public class StartRole {
  public static void main(String[] args) {
    try {
      Map<String, Object> settings = new HashMap<>();
      for (String line : Files.readAllLines(Path.of(args[1]))) {
        String[] pair = line.split("=", 2);
        settings.put(pair[0], pair[1]);
      }
      var role = (ServiceStartable) Class.forName(args[0]).getConstructor().newInstance();
      role.init(new PinotConfiguration(settings));
      role.start();
      // Without a clean stop, a restart waits until the old ZooKeeper session expires.
      Runtime.getRuntime().addShutdownHook(new Thread(role::stop));
    } catch (Throwable e) {
      e.printStackTrace();
      System.exit(1); // Pinot's threads would keep the process alive
    }
  }
}

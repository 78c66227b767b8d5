import java.io.File;
import org.apache.pinot.common.utils.TarCompressionUtils;
import org.apache.pinot.segment.local.segment.creator.impl.SegmentIndexCreationDriverImpl;
import org.apache.pinot.segment.spi.creator.SegmentGeneratorConfig;
import org.apache.pinot.segment.spi.creator.SegmentVersion;
import org.apache.pinot.spi.config.table.TableConfig;
import org.apache.pinot.spi.data.Schema;
import org.apache.pinot.spi.data.readers.FileFormat;
import org.apache.pinot.spi.utils.JsonUtils;

/** Builds the Pinot segment OUT/NAME.tar.gz from DIR/NAME.{schema,table,rows}.json. Arguments: DIR OUT [NAME VERSION]... */
public class MakeSegment {
  public static void main(String[] args) throws Exception {
    for (int i = 2; i < args.length; i += 2) {
      String name = args[i], base = args[0] + "/" + name;
      var config = new SegmentGeneratorConfig(JsonUtils.fileToObject(new File(base + ".table.json"), TableConfig.class),
          Schema.fromFile(new File(base + ".schema.json")));
      config.setInputFilePath(base + ".rows.json");
      config.setFormat(FileFormat.JSON);
      config.setOutDir(args[0]);
      config.setSegmentName(name);
      config.setSegmentVersion(SegmentVersion.valueOf(args[i + 1]));
      var driver = new SegmentIndexCreationDriverImpl();
      driver.init(config);
      driver.build();
      TarCompressionUtils.createCompressedTarFile(driver.getOutputDirectory(), new File(args[1], name + ".tar.gz"));
    }
    System.exit(0);
  }
}

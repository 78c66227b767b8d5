import com.clearspring.analytics.stream.cardinality.HyperLogLogPlus;
import com.dynatrace.hash4j.distinctcount.UltraLogLog;
import com.dynatrace.hash4j.hashing.Hashing;
import com.google.common.hash.BloomFilter;
import com.google.common.hash.Funnel;
import com.google.common.hash.Funnels;
import com.tdunning.math.stats.MergingDigest;
import com.uber.h3core.H3Core;
import java.io.*;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.security.MessageDigest;
import java.util.*;
import java.util.function.*;
import org.apache.datasketches.common.ArrayOfStringsSerDe;
import org.apache.datasketches.cpc.*;
import org.apache.datasketches.frequencies.*;
import org.apache.datasketches.kll.KllDoublesSketch;
import org.apache.datasketches.theta.UpdatableThetaSketch;
import org.apache.datasketches.tuple.*;
import org.apache.datasketches.tuple.aninteger.*;
import org.roaringbitmap.RoaringBitmap;
import org.roaringbitmap.longlong.Roaring64NavigableMap;

/** Uses Pinot's libraries as the reference implementation for tests. See run.sh. */
public class Peer {
  static final int ROWS = 10_000;

  /** An expression over the table "numbers", and its Java equivalent. */
  record Column(String sql, IntFunction<Object> at) {}

  static final List<Column> COLUMNS = List.of(
      new Column("n", i -> (long) i),
      new Column("CAST(n - 50 AS INT)", i -> i - 50),
      new Column("CAST(n / 8 AS FLOAT)", i -> i / 8f),
      new Column("n * 12345.5", i -> i * 12345.5),
      new Column("concat(repeat('é😀', n % 23), n, '')", i -> "é😀".repeat(i % 23) + i));

  public static void main(String[] args) throws Exception {
    switch (args[0]) {
      case "corpus" -> corpus();
      case "h3" -> h3(Integer.parseInt(args[1]));
      default -> Files.readAllLines(Path.of(args[1])).forEach(Peer::check);
    }
  }

  static String hex(byte[] b) { return HexFormat.of().formatHex(b); }
  static String base64(byte[] b) { return Base64.getEncoder().encodeToString(b); }
  static String bytes(byte[] b) { return "fromBase64('" + base64(b) + "')"; }
  static String quoted(String s) { return '"' + s.replace("\n", "\\n") + '"'; }
  static String md5(String s) throws Exception { return quoted(hex(MessageDigest.getInstance("MD5").digest(s.getBytes()))); }
  static void line(String query, String type, Object answer) { System.out.println(query + " => " + type + " " + answer); }

  static void over(int n, String aggregation, String type, Object answer) {
    line("SELECT " + aggregation + " FROM numbers WHERE n < " + n, type, "[[" + answer + "]]");
  }

  static void sameBytes(int n, String aggregation, String text) throws Exception {
    over(n, "md5(toUtf8(" + aggregation + "))", "STRING", md5(text));
  }

  static HyperLogLogPlus plus(Column c, int from, int to, int p, int sp) {
    var s = new HyperLogLogPlus(p, sp);
    for (int i = from; i < to; i++) s.offer(c.at.apply(i));
    return s;
  }

  static UltraLogLog ull(Column c, int from, int to, int p) {
    var s = UltraLogLog.create(p);
    for (int i = from; i < to; i++) {
      s.add(Hashing.wyhashFinal4().hashToLong(c.at.apply(i), (value, sink) -> {
        if (value instanceof Integer x) sink.putInt(x);
        else if (value instanceof Long x) sink.putLong(x);
        else if (value instanceof Float x) sink.putFloat(x);
        else if (value instanceof Double x) sink.putDouble(x);
        else sink.putString((String) value);
      }));
    }
    return s;
  }

  static CpcSketch cpc(Column c, int from, int to, int lgK) {
    var s = new CpcSketch(lgK);
    for (int i = from; i < to; i++) {
      Object value = c.at.apply(i);
      if (value instanceof String x) s.update(x);
      else if (value instanceof Float || value instanceof Double) s.update(((Number) value).doubleValue());
      else s.update(((Number) value).longValue());
    }
    return s;
  }

  static CpcSketch united(int lgK, CpcSketch... parts) {
    var u = new CpcUnion(lgK);
    for (var s : parts) u.update(s);
    return u.getResult();
  }

  static CompactTupleSketch<IntegerSummary> tuple(int from, int to, int lgK, int value) {
    var s = new IntegerTupleSketch(lgK, IntegerSummary.Mode.Sum);
    for (long i = from; i < to; i++) s.update(i, value + (int) i % 3);
    s.trim();
    return s.compact();
  }

  static double sum(TupleSketch<IntegerSummary> s) {
    double sum = 0;
    for (var it = s.iterator(); it.next(); ) sum += it.getSummary().getValue();
    return sum;
  }

  @SuppressWarnings("unchecked")
  static String bloom(int column, int n) throws IOException {
    Funnel<?>[] funnels = {Funnels.integerFunnel(), Funnels.longFunnel(), Funnels.unencodedCharsFunnel()};
    int kind = new int[] {1, 0, 0, 1, 2}[column];
    var filter = BloomFilter.create((Funnel<Object>) funnels[kind], 100, 0.01);
    for (int i = 0; i < n; i++) {
      Object value = COLUMNS.get(column).at.apply(i);
      if (value instanceof Float x) value = Float.floatToRawIntBits(x);
      if (value instanceof Double x) value = Double.doubleToRawLongBits(x);
      filter.put(value);
    }
    var out = new ByteArrayOutputStream();
    out.write(new byte[] {3, (byte) kind});
    filter.writeTo(out);
    return base64(out.toByteArray());
  }

  static void corpus() throws Exception {
    System.out.println("# Generated by scripts/compat/sketches/run.sh from the sketch libraries that Pinot uses. <= none: only these libraries can compute the expected results");
    for (Column c : COLUMNS) {
      sameBytes(ROWS, "distinctCountRawHLLPlus(" + c.sql + ")", hex(plus(c, 0, ROWS, 14, 0).getBytes()));
      sameBytes(ROWS, "distinctCountRawULL(" + c.sql + ")", base64(ull(c, 0, ROWS, 12).getState()));
      sameBytes(ROWS, "distinctCountRawCPCSketch(" + c.sql + ")", base64(united(12, cpc(c, 0, ROWS, 12)).toByteArray()));
      String filter = bloom(COLUMNS.indexOf(c), 40);
      sameBytes(40, "idSet(" + c.sql + ", 'sizeThresholdInBytes=0;expectedInsertions=100;fpp=0.01')", filter);
      over(60, "count(*) FILTER (WHERE inIdSet(" + c.sql + ", '" + filter + "'))", "LONG", 40);
    }
    Column n = COLUMNS.get(0);
    for (int rows : new int[] {0, 1, 30, 300, 700, ROWS}) {
      sameBytes(rows, "distinctCountRawHLLPlus(n, 9, 12)", hex(HyperLogLogPlus.Builder.build(plus(n, 0, rows, 9, 12).getBytes()).getBytes()));
      sameBytes(rows, "distinctCountRawCPCSketch(n, 'nominalEntries=256')", base64(united(8, cpc(n, 0, rows, 8)).toByteArray()));
      over(rows, "distinctCountULL(toULL(n, 8))", "LONG", Math.round(ull(n, 0, rows, 8).getDistinctCountEstimate()));
      over(rows, "distinctCountCPCSketch(toCpcSketch(n), 8)", "LONG", Math.round(united(8, cpc(n, 0, rows, 8)).getEstimate()));
    }
    stored(n);
    tuples();
    idSets();
  }

  /** Emits a test case that aggregates two rows, which hold the sketches a and b. */
  static void ofTwo(String aggregation, byte[] a, byte[] b, String type, Object answer) {
    over(2, aggregation.replace("$", "CASE WHEN n = 0 THEN " + bytes(a) + " ELSE " + bytes(b) + " END"), type, answer);
  }

  static void stored(Column n) throws Exception {
    for (int sp : new int[] {0, 20}) {
      var both = plus(n, 0, 60, 8, sp);
      ofTwo("distinctCountHLLPlus($)", plus(n, 0, 40, 8, sp).getBytes(), plus(n, 20, 60, 8, sp).getBytes(), "LONG", both.cardinality());
    }
    ofTwo("distinctCountRawULL(fromULL($))", ull(n, 0, 500, 7).getState(), ull(n, 300, 900, 5).getState(), "STRING", quoted(base64(ull(n, 0, 900, 5).getState())));
    line("toULL(7, 3)", "BYTES", quoted("03" + hex(ull(COLUMNS.get(1), 57, 58, 3).getState())));
    line("toCpcSketch(7)", "BYTES", quoted(hex(cpc(n, 7, 8, 12).toByteArray())));
    line("toCpcSketch(NULL)", "BYTES", quoted(hex(cpc(n, 0, 0, 12).toByteArray())));
    CpcSketch a = cpc(n, 0, 500, 6), b = cpc(n, 300, 900, 5);
    line("cpcSketchUnion(" + bytes(a.toByteArray()) + ", '" + base64(b.toByteArray()) + "')", "BYTES", quoted(hex(united(12, a, b).toByteArray())));
    for (var s : List.of(a, cpc(n, 0, 0, 6), cpc(n, 0, 20, 6), united(6, a))) {
      line("getCpcSketchEstimate(" + bytes(s.toByteArray()) + ")", "LONG", Math.round(s.getEstimate()));
      line("md5(toUtf8(cpcSketchToString(" + bytes(s.toByteArray()) + ")))", "STRING", md5(CpcSketch.heapify(s.toByteArray()).toString()));
    }
    for (int rows : new int[] {0, 1, 100}) {
      var s = UpdatableThetaSketch.builder().setNominalEntries(16).build();
      for (int i = 0; i < rows; i++) s.update(i);
      byte[] encoded = s.rebuild().compact().toByteArray();
      line("thetaSketchToString(" + bytes(encoded) + ")", "STRING", quoted(org.apache.datasketches.theta.ThetaSketch.wrap(MemorySegment.ofArray(encoded)).toString()));
    }
    KllDoublesSketch kll = KllDoublesSketch.newHeapInstance(8), one = KllDoublesSketch.newHeapInstance(8);
    MergingDigest digest = new MergingDigest(100), other = new MergingDigest(100);
    for (int i = 0; i < 5; i++) { digest.add(i); other.add(10 + 2 * i); }
    other.add(5);
    ByteBuffer verbose = ByteBuffer.allocate(digest.byteSize()), small = ByteBuffer.allocate(other.smallByteSize());
    digest.asBytes(verbose);
    other.asSmallBytes(small);
    ofTwo("percentileTDigest($, 50)", verbose.array(), small.array(), "DOUBLE", 5);
    for (int i = 0; i < 1000; i++) kll.update(i * 7 % 1000);
    ofTwo("percentileKLL($, 30)", kll.toByteArray(), one.toByteArray(), "DOUBLE", (long) kll.getQuantile(0.3));
    one.update(2000);
    ofTwo("percentileKLL($, 100)", kll.toByteArray(), one.toByteArray(), "DOUBLE", 2000);
    var longs = new FrequentLongsSketch(8);
    var texts = new FrequentItemsSketch<String>(8);
    longs.update(7, 2);
    texts.update("é", 2);
    byte[] twoLongs = longs.toByteArray(), twoTexts = texts.toByteArray(new ArrayOfStringsSerDe());
    longs.update(7, 2);
    texts.update("é", 2);
    ofTwo("frequentLongsSketch($, 8)", twoLongs, twoLongs, "STRING", quoted(base64(longs.toByteArray())));
    ofTwo("frequentStringsSketch($, 8)", twoTexts, twoTexts, "STRING", quoted(base64(texts.toByteArray(new ArrayOfStringsSerDe()))));
  }

  static void tuples() {
    CompactTupleSketch<IntegerSummary> a = tuple(0, 30, 4, 1), b = tuple(20, 32, 4, 10);
    String pair = "(" + bytes(a.toByteArray()) + ", '" + base64(b.toByteArray()) + "')";
    BiConsumer<String, TupleSketch<IntegerSummary>> answers = (sql, s) -> line(
        "SELECT getIntTupleSketchEstimate(min(s)), distinctCountTupleSketch(s), sumValuesIntegerSumTupleSketch(s), avgValueIntegerSumTupleSketch(s) FROM (SELECT " + sql + " AS s) t",
        "LONG LONG LONG LONG",
        "[[" + Math.round(s.getEstimate()) + "," + (long) s.getEstimate() + "," + Math.round(sum(s) / s.getTheta()) + "," + Math.round(sum(s) / s.getRetainedEntries()) + "]]");
    for (var mode : List.of(IntegerSummary.Mode.Sum, IntegerSummary.Mode.Min, IntegerSummary.Mode.Max)) {
      var operations = new IntegerSummarySetOperations(mode, mode);
      answers.accept("int" + mode + "TupleSketchUnion" + pair, new TupleUnion<>(1 << 14, operations).union(a, b));
      answers.accept("int" + mode + "TupleSketchIntersect" + pair, new TupleIntersection<>(operations).intersect(a, b));
    }
    answers.accept("intSumTupleSketchUnion(16, " + pair.substring(1), new TupleUnion<>(16, new IntegerSummarySetOperations(IntegerSummary.Mode.Sum, IntegerSummary.Mode.Sum)).union(a, b));
    answers.accept("intSumTupleSketchDiff" + pair, TupleAnotB.aNotB(a, b));
    line("toIntegerSumTupleSketch(3, 4)", "BYTES", quoted(hex(tuple(3, 4, 14, 4).toByteArray())));
    var all = tuple(0, ROWS, 10, 1);
    over(ROWS, "sumValuesIntegerSumTupleSketch(toIntegerSumTupleSketch(n, 1 + n % 3), 'nominalEntries=1000;accumulatorThreshold=2')", "LONG", Math.round(sum(all) / all.getTheta()));
  }

  static void idSets() throws Exception {
    var ints = new RoaringBitmap();
    var longs = new Roaring64NavigableMap();
    for (int i = 0; i < ROWS; i++) ints.add(i - 50);
    for (long i = 0; i < 5; i++) longs.addLong((i - 2) * 3_000_000_000L);
    var out = new ByteArrayOutputStream();
    out.write(1);
    ints.serialize(new DataOutputStream(out));
    sameBytes(ROWS, "idSet(CAST(n - 50 AS INT))", base64(out.toByteArray()));
    ints.runOptimize();
    out.reset();
    out.write(1);
    ints.serialize(new DataOutputStream(out));
    over(ROWS, "count(*) FILTER (WHERE IN_ID_SET(n, '" + base64(out.toByteArray()) + "') = 1)", "LONG", ROWS - 50);
    out.reset();
    out.write(2);
    longs.serialize(new DataOutputStream(out));
    String wide = "CAST((n - 2) * 3000000000 AS LONG)";
    over(5, "idSet(" + wide + ")", "STRING", quoted(base64(out.toByteArray())));
    over(9, "count(*) FILTER (WHERE inIdSet(" + wide + ", '" + base64(out.toByteArray()) + "'))", "LONG", 5);
  }

  static void expect(boolean ok, String line) {
    if (!ok) throw new AssertionError(line.substring(0, Math.min(200, line.length())));
  }

  /**
   * Deserializes, queries and updates a sketch of the numbers below n. Frequent-items sketches have
   * 0 in place of odd numbers.
   */
  static void check(String line) {
    String[] words = line.split(" ");
    int n = Integer.parseInt(words[1]);
    Supplier<MemorySegment> memory = () -> MemorySegment.ofArray(Base64.getDecoder().decode(words[2]));
    DoublePredicate isMedian = x -> Math.abs(x - n / 2.0) <= 1 + 0.05 * n;
    switch (words[0]) {
      case "percentilerawkll" -> {
        var s = KllDoublesSketch.heapify(memory.get());
        expect(s.getN() == n && (n == 0 || isMedian.test(s.getQuantile(0.5)) && s.getMaxItem() == n - 1), line);
        for (int i = 0; i < n; i++) s.update(i);
        s.merge(KllDoublesSketch.wrap(memory.get()));
        expect(s.getN() == 3L * n && (n == 0 || isMedian.test(s.getQuantile(0.5))), line);
      }
      case "percentilerawtdigest" -> {
        var s = MergingDigest.fromBytes(ByteBuffer.wrap(HexFormat.of().parseHex(words[2])));
        expect(s.size() == n && (n == 0 || isMedian.test(s.quantile(0.5)) && s.getMax() == n - 1), line);
        for (int i = 0; i < n; i++) s.add(i);
        expect(n == 0 || isMedian.test(s.quantile(0.5)), line);
      }
      case "percentilerawest" -> checkQDigest(line, HexFormat.of().parseHex(words[2]), n, isMedian);
      case "frequentlongssketch" -> {
        var s = FrequentLongsSketch.getInstance(memory.get());
        expect(s.getStreamLength() == n && s.getLowerBound(0) <= n / 2 + 1 && s.getUpperBound(0) >= n / 2, line);
      }
      case "frequentstringssketch" -> {
        var s = FrequentItemsSketch.getInstance(memory.get(), new ArrayOfStringsSerDe());
        expect(s.getStreamLength() == n && s.getLowerBound("0") <= n / 2 + 1 && s.getUpperBound("0") >= n / 2, line);
      }
      default -> {
        var s = TupleSketch.heapifySketch(memory.get(), new IntegerSummaryDeserializer());
        expect(Math.abs(s.getEstimate() - n) <= 0.03 * n && sum(s) == s.getRetainedEntries(), line);
      }
    }
  }

  /**
   * The q-digest class is part of Pinot itself, so this check runs only if Pinot is on the class
   * path.
   */
  static void checkQDigest(String line, byte[] encoded, int n, DoublePredicate isMedian) {
    try {
      Class<?> c = Class.forName("org.apache.pinot.segment.local.customobject.QuantileDigest");
      Object s = c.getMethod("fromBytes", byte[].class).invoke(null, encoded);
      var validate = c.getDeclaredMethod("validate");
      validate.setAccessible(true);
      validate.invoke(s);
      for (long i = 0; i < n; i++) c.getMethod("add", long.class).invoke(s, i);
      expect((double) c.getMethod("getCount").invoke(s) == 2.0 * n && (n == 0 || isMedian.test((long) c.getMethod("getQuantile", double.class).invoke(s, 0.5))), line);
    } catch (ClassNotFoundException e) {
      System.err.println("no class of Pinot: a q-digest is not checked");
    } catch (ReflectiveOperationException e) {
      throw new AssertionError(e);
    }
  }

  static String digest(List<Long> cells) {
    long h = 0;
    for (long c : cells) h = h * 1000003 + c;
    return Long.toHexString(h);
  }

  /**
   * Prints random H3 test cases, one per line: latitude, longitude, resolution, cell, radius k,
   * digest of the sorted grid disk, digest of the unsorted disk (0 near pentagons), a second cell,
   * and the grid distance to that cell (-1 if undefined).
   */
  static void h3(int lines) throws IOException {
    H3Core h3 = H3Core.newInstance();
    var random = new Random(1);
    var pentagons = h3.getPentagons(0).stream().sorted().map(h3::cellToLatLng).toList();
    for (int i = 0; i < lines; i++) {
      int res = random.nextInt(16), k = random.nextInt(4);
      double lat = Math.toDegrees(Math.asin(2 * random.nextDouble() - 1)), lng = 360 * random.nextDouble() - 180;
      if (i % 3 == 0) {
        double around = 10 * Math.pow(7, -random.nextInt(res + 1) / 2.0);
        lat = pentagons.get(i / 3 % 12).lat + around * random.nextGaussian();
        lng = pentagons.get(i / 3 % 12).lng + around * random.nextGaussian();
      }
      lat = Math.rint(lat * 1e6) / 1e6;
      lng = Math.rint(lng * 1e6) / 1e6;
      long cell = h3.latLngToCell(lat, lng, res), other = h3.latLngToCell(lat + random.nextGaussian(), lng + random.nextGaussian(), res), steps = -1;
      List<Long> disk = h3.gridDisk(cell, k);
      boolean flat = !h3.isPentagon(h3.cellToParent(cell, 0)) && disk.stream().noneMatch(h3::isPentagon);
      try {
        steps = h3.gridDistance(cell, other);
      } catch (RuntimeException e) { // H3 cannot compute distances across a pentagon
      }
      System.out.printf("%s %s %d %x %d %s %s %x %d%n", lat, lng, res, cell, k, digest(disk.stream().sorted().toList()), flat ? digest(disk) : "0", other, steps);
    }
  }
}

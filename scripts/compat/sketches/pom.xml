<!-- The libraries with which Apache Pinot 1.6.1 reads and writes sketches, in the versions that it uses. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>alluvium</groupId>
  <artifactId>sketches</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>com.clearspring.analytics</groupId><artifactId>stream</artifactId><version>2.9.8</version></dependency>
    <dependency><groupId>com.dynatrace.hash4j</groupId><artifactId>hash4j</artifactId><version>0.30.0</version></dependency>
    <dependency><groupId>org.apache.datasketches</groupId><artifactId>datasketches-java</artifactId><version>9.0.0</version></dependency>
    <dependency><groupId>com.tdunning</groupId><artifactId>t-digest</artifactId><version>3.3</version></dependency>
    <dependency><groupId>org.roaringbitmap</groupId><artifactId>RoaringBitmap</artifactId><version>1.6.23</version></dependency>
    <dependency><groupId>com.google.guava</groupId><artifactId>guava</artifactId><version>33.8.0-jre</version></dependency>
    <dependency><groupId>com.uber</groupId><artifactId>h3</artifactId><version>4.5.0</version></dependency>
  </dependencies>
</project>

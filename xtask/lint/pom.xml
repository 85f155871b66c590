<!-- Checkstyle, in its last version that runs on Java 17. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>stead.tests</groupId>
  <artifactId>lint</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>com.puppycrawl.tools</groupId>
      <artifactId>checkstyle</artifactId>
      <version>12.3.1</version>
    </dependency>
  </dependencies>
</project>

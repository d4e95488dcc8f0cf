<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of an official release: one server and the client. The migration tests choose the version and the server. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>rmq.e2e</groupId>
  <artifactId>official-servers</artifactId>
  <version>0.1.0</version>
  <packaging>pom</packaging>

  <properties>
    <rocketmq.version>4.9.7</rocketmq.version>
    <rocketmq.server>broker</rocketmq.server>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-${rocketmq.server}</artifactId>
      <version>${rocketmq.version}</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.8.1</version>
      </plugin>
    </plugins>
  </build>
</project>

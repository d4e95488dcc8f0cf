<configuration>
  <!-- One quiet file for servers, clients and mqadmin: their standard output is what the tests read. -->
  <appender name="FILE" class="org.apache.rocketmq.logging.ch.qos.logback.core.FileAppender">
    <file>${user.home}/logs/rocketmq-${rmq.log.name:-client}.log</file>
    <append>true</append>
    <encoder class="org.apache.rocketmq.logging.ch.qos.logback.classic.encoder.PatternLayoutEncoder">
      <pattern>%d{HH:mm:ss.SSS} %level [%thread] %logger{1} %msg%n</pattern>
    </encoder>
  </appender>
  <root level="WARN">
    <appender-ref ref="FILE"/>
  </root>
</configuration>

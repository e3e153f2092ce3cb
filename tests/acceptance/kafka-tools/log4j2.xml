<?xml version="1.0" encoding="UTF-8"?>
<!-- Some tools report errors only in their log. Warnings are left out, because most are about retries. -->
<Configuration status="ERROR">
  <Appenders>
    <Console name="err" target="SYSTEM_ERR" follow="true"><PatternLayout pattern="%p %m%n"/></Console>
  </Appenders>
  <Loggers>
    <Root level="ERROR"><AppenderRef ref="err"/></Root>
  </Loggers>
</Configuration>

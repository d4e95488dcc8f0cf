//! The official releases that installed clusters run, from Maven.
//!
//! **Invariant:** servers start by their own main classes, as their scripts start them, and those before 5.5 on JDK 8.

use super::SHORT_LIVED;
use crate::cluster::project_root;
use crate::{maven, packages};
use std::fs;
use std::path::Path;
use std::process::Command;

/// A 4.x server does not start without such a file in its home.
const LOGGING: &str = r#"<configuration>
  <appender name="FILE" class="ch.qos.logback.core.FileAppender">
    <file>${user.home}/server.log</file>
    <encoder><pattern>%d{HH:mm:ss.SSS} %level %logger %msg%n</pattern></encoder>
  </appender>
  <root level="INFO"><appender-ref ref="FILE"/></root>
</configuration>
"#;

/// A release of Apache RocketMQ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V4_5,
    V4_7,
    V4_9_4,
    V4_9,
    V5_1,
    V5_3,
    V5_5,
    V5_5_1,
}

impl Release {
    pub(crate) fn version(self) -> &'static str {
        match self {
            Self::V4_5 => "4.5.2",
            Self::V4_7 => "4.7.1",
            Self::V4_9_4 => "4.9.4",
            // The server jars of 4.9.8 do not resolve.
            Self::V4_9 => "4.9.7",
            Self::V5_1 => "5.1.4",
            Self::V5_3 => "5.3.1",
            Self::V5_5 => "5.5.0",
            Self::V5_5_1 => "5.5.1",
        }
    }

    pub(crate) fn is_v5(self) -> bool {
        self >= Self::V5_1
    }

    /// The jars of its client and of one server: `broker` or `namesrv`.
    pub(crate) fn classpath(self, server: &str) -> anyhow::Result<String> {
        let projects = project_root().join("e2e");
        if self == Self::V5_5 {
            return maven::classpath(&projects.join("clients/java"), &[]);
        }
        // That jar does not resolve.
        if (self, server) == (Self::V5_3, "namesrv") {
            return Self::V5_1.classpath(server);
        }
        let server = format!("-Drocketmq.server={server}");
        let version = format!("-Drocketmq.version={}", self.version());
        maven::classpath(&projects.join("peers/java-server"), &[&version, &server])
    }

    /// The same with the load programs, which need the JDK of the `PATH`.
    pub(crate) fn client_classpath(self) -> anyhow::Result<String> {
        Self::V5_5.classpath("broker")?;
        let programs = project_root().join("e2e/clients/java/target/classes");
        Ok(format!(
            "{}:{}",
            programs.display(),
            self.classpath("broker")?
        ))
    }

    /// `java … MAIN`, with its logs and other files in `home`. The JVM's `options` override the usual ones.
    pub(crate) fn server(
        self,
        home: &Path,
        main: &str,
        options: &[&str],
    ) -> anyhow::Result<Command> {
        let conf = home.join("conf");
        fs::create_dir_all(&conf)?;
        let server = if main.contains(".namesrv.") {
            "namesrv"
        } else {
            "broker"
        };
        let mut command = if self >= Self::V5_5 {
            Command::new("java")
        } else {
            fs::write(conf.join("logback_broker.xml"), LOGGING)?;
            fs::write(conf.join("logback_namesrv.xml"), LOGGING)?;
            Command::new(packages::from_conda("openjdk=8", "java")?)
        };
        command
            .args(SHORT_LIVED)
            .args(options)
            .arg(format!("-Duser.home={}", home.display()))
            .arg(format!("-Drocketmq.home.dir={}", home.display()))
            .args(["-cp", &self.classpath(server)?, main]);
        Ok(command)
    }
}

//! Fetches Apache Kafka's own jars through Maven.

use anyhow::ensure;

use crate::steps;
use crate::tools::java::{fetch_jars, has_java};
use crate::tools::{find_or_install, runs, target_dir};

/// The name of a fixture, which is its folder in `target`, and its version.
pub const CURRENT: (&str, &str) = ("kafka", "4.4.0");
/// The manual names this as the oldest.
pub const OLDEST: (&str, &str) = ("kafka-oldest", "3.9.0");

const PACKAGES: [&str; 2] = ["default-jre-headless", "maven"];

pub fn install((fixture, version): (&str, &str)) -> anyhow::Result<()> {
    let dir = target_dir().join(fixture);
    let is_fetched = dir.join(format!("kafka_2.13-{version}.jar")).exists();
    let has_tools = || has_java() && (is_fetched || runs("mvn", "--version"));
    ensure!(
        find_or_install(has_tools, &PACKAGES, "for the Kafka that tests start")?,
        "Apache Kafka needs Java 17 or later, and Maven to fetch it. Install them with `apt-get install {}`, \
         `dnf install maven` or `brew install maven`",
        PACKAGES.join(" ")
    );
    if is_fetched {
        return Ok(());
    }
    steps::short("kafka", &format!("fetched Apache Kafka {version} through Maven"), |_| {
        fetch_jars("tests/support/kafka", &[format!("-Dkafka={version}")], &dir)
    })
}

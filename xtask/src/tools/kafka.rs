//! Fetches Apache Kafka's own jars through Maven.

use crate::steps;
use crate::tools::java::fetch_jars;
use crate::tools::{programs, target_dir};

/// The name of a fixture, which is its folder in `target`, and its version.
pub const CURRENT: (&str, &str) = ("kafka", "4.4.0");
/// The manual names this as the oldest.
pub const OLDEST: (&str, &str) = ("kafka-oldest", "3.9.0");

pub fn install((fixture, version): (&str, &str)) -> anyhow::Result<()> {
    let dir = target_dir().join(fixture);
    let is_fetched = dir.join(format!("kafka_2.13-{version}.jar")).exists();
    programs::require(&[&programs::JAVA])?;
    if is_fetched {
        return Ok(());
    }
    steps::short("kafka", &format!("fetched Apache Kafka {version} through Maven"), |_| {
        fetch_jars("tests/support/kafka", &[format!("-Dkafka={version}")], &dir)
    })
}

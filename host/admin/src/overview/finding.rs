//! One line of the overview.

use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::finding::Severity;

use crate::limits::FINDING_DETAIL_BYTES_MAX;
use stead_common::text;

/// Each node counts its own, so findings of this kind add up. Their summary ends with the count.
pub const DROPPED_WORK: &str = "dropped_work";
/// Findings of this kind add up in the same way.
pub const WAITING_WORK: &str = "waiting_work";

/// Builds the message of the admin API, which describes the fields.
#[derive(Clone, Debug)]
pub struct Finding(pub api::Finding);

/// A number of things, whose counting may have stopped at a limit.
#[derive(Clone, Copy)]
pub struct FoundCount {
    pub found: usize,
    pub is_minimum: bool,
}

impl Finding {
    pub fn problem(kind: &str, summary: impl Into<String>) -> Self {
        Self::new(Severity::Problem, kind, summary.into())
    }

    pub fn notice(kind: &str, summary: impl Into<String>) -> Self {
        Self::new(Severity::Notice, kind, summary.into())
    }

    pub fn new(severity: Severity, kind: &str, summary: String) -> Self {
        Self(api::Finding {
            kind: kind.to_owned(),
            severity: severity.into(),
            summary,
            count: 1,
            ..Default::default()
        })
    }

    pub fn subject(mut self, subject: &str) -> Self {
        self.0.subject = subject.to_owned();
        self
    }

    pub fn count(mut self, count: FoundCount) -> Self {
        self.0.count = count.found as u64;
        self.0.count_is_minimum = count.is_minimum;
        self
    }

    pub fn detail(mut self, detail: &str) -> Self {
        let clipped = text::clip(detail, FINDING_DETAIL_BYTES_MAX);
        self.0.detail = if clipped.len() == detail.len() {
            detail.to_owned()
        } else {
            let words = clipped.rsplit_once(' ').map_or(clipped, |(words, _)| words);
            format!("{words} ...")
        };
        self
    }

    pub fn advice(mut self, advice: impl Into<String>) -> Self {
        self.0.advice = advice.into();
        self
    }

    pub fn command(mut self, command: impl Into<String>) -> Self {
        self.0.command = command.into();
        self
    }

    pub fn page(mut self, page: impl Into<String>) -> Self {
        self.0.page = page.into();
        self
    }

    fn add(&mut self, count: u64) {
        self.0.count = self.0.count.saturating_add(count);
        let words = self.0.summary.trim_end_matches(|letter: char| letter.is_ascii_digit());
        self.0.summary = format!("{words}{}", self.0.count);
    }

    /// A severity of a later release counts as a problem.
    pub fn is_problem(&self) -> bool {
        self.0.severity() != Severity::Notice
    }
}

impl FoundCount {
    pub fn exact(found: usize) -> Self {
        Self { found, is_minimum: false }
    }

    pub fn up_to(found: usize, limit: usize) -> Self {
        Self { found, is_minimum: found >= limit }
    }

    /// The number before the words that fit it: `1 shard is`, `100 or more shards are`.
    pub fn of(self, one: &str, many: &str) -> String {
        match self.found {
            found if self.is_minimum => format!("{found} or more {many}"),
            1 => format!("1 {one}"),
            found => format!("{found} {many}"),
        }
    }
}

/// Adds the findings of a node. What several nodes have found is told once, with all of them. The id is empty on a node
/// that runs alone.
pub fn merge(all: &mut Vec<Finding>, node_id: &str, of_node: Vec<Finding>) {
    for finding in of_node {
        let is_same = |known: &Finding| {
            known.0.kind == finding.0.kind && known.0.subject == finding.0.subject
        };
        let known = all.iter().position(is_same);
        let at = known.unwrap_or(all.len());
        if known.is_none() {
            all.push(finding);
        } else if finding.0.kind == DROPPED_WORK || finding.0.kind == WAITING_WORK {
            all[at].add(finding.0.count);
        }
        let nodes = &mut all[at].0.node_ids;
        if !node_id.is_empty() && !nodes.iter().any(|known| known == node_id) {
            nodes.push(node_id.to_owned());
            nodes.sort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_that_has_reached_its_limit_says_so() {
        let told = [1, 2, 3].map(|found| FoundCount::up_to(found, 3).of("shard is", "shards are"));
        assert_eq!(told, ["1 shard is", "2 shards are", "3 or more shards are"]);
    }

    #[test]
    fn a_long_detail_is_cut_between_words_and_says_so() {
        let shown = |detail: &str| Finding::notice("crashes", "").detail(detail).0.detail;
        assert_eq!(shown("the marker"), "the marker");
        assert!(shown(&"marker ".repeat(FINDING_DETAIL_BYTES_MAX)).ends_with(" marker ..."));
    }

    #[test]
    fn what_several_nodes_find_is_told_once() {
        let stalled = |group| Finding::problem("stalled_consumer", "it stalls").subject(group);
        let mut all = Vec::new();
        merge(&mut all, "b", vec![stalled("mail"), stalled("mail")]);
        merge(&mut all, "a", vec![stalled("bills"), stalled("mail")]);
        merge(&mut all, "", vec![stalled("alone")]);
        let told: Vec<String> = all
            .iter()
            .map(|finding| format!("{}:{}", finding.0.subject, finding.0.node_ids.join(",")))
            .collect();
        assert_eq!(told, ["mail:a,b", "bills:a", "alone:"]);
    }
}

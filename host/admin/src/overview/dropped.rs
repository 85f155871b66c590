//! Findings about the work that a node has dropped. Somebody has asked for each drop, so they are only notices.

use crate::overview::finding::{DROPPED_WORK, Finding, FoundCount};
use stead_common::account::{DropReason, OwedWork, dropped_count};
use stead_common::telemetry::Metrics;

pub fn findings(metrics: &Metrics) -> Vec<Finding> {
    let mut findings = Vec::new();
    for work in OwedWork::ALL {
        for reason in DropReason::ALL {
            let count = dropped_count(metrics, work, reason);
            if count == 0 {
                continue;
            }
            let summary = format!("{} dropped by {}: {count}", pieces(work), cause(reason));
            let finding = Finding::notice(DROPPED_WORK, summary)
                .subject(&format!("{}/{}", work.name(), reason.name()))
                .count(FoundCount::exact(count as usize));
            findings.push(finding);
        }
    }
    findings
}

fn pieces(work: OwedWork) -> &'static str {
    match work {
        OwedWork::Effect => "effects",
        OwedWork::Timer => "timers",
        OwedWork::Step => "steps",
        OwedWork::Compensation => "compensations",
        OwedWork::Signal => "signals",
        OwedWork::ChildResult => "results of child workflows",
        OwedWork::Event => "unread events",
        OwedWork::Message => "messages of brokers",
        OwedWork::BulkLine => "lines of bulk runs",
        OwedWork::Close => "closes of connections",
    }
}

fn cause(reason: DropReason) -> &'static str {
    match reason {
        DropReason::Operator => "an operator",
        DropReason::Cancellation => "the cancellation or end of a workflow",
        DropReason::Deletion => "a deletion or an expiry",
        DropReason::Erasure => "an erasure",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overview::finding::merge;
    use stead_common::account::{DroppedWork, note_dropped};

    #[test]
    fn the_counts_of_all_nodes_add_up_by_reason() {
        let mut all = Vec::new();
        let drops = [
            ("a", DropReason::Erasure, 2),
            ("b", DropReason::Erasure, 9),
            ("c", DropReason::Operator, 1),
        ];
        for (node, reason, count) in drops {
            let metrics = Metrics::default();
            note_dropped(
                &metrics,
                DroppedWork { work: OwedWork::Timer, reason, count, owner: "cart" },
            );
            merge(&mut all, node, findings(&metrics));
        }
        let told: Vec<_> =
            all.iter().map(|finding| (&*finding.0.summary, finding.0.count)).collect();
        assert_eq!(
            told,
            [("timers dropped by an erasure: 11", 11), ("timers dropped by an operator: 1", 1)]
        );
    }
}

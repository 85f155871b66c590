//! `stead status`: whether anything is wrong. The host decides that, and this prints it.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::finding::Severity;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::AdminPort;
use crate::failed::Failed;
use crate::output::{Printer, Tone, printable};
use crate::render;
use stead_common::Code;

/// As `stead cluster status` shows them.
const NODE_ID_CHARS: usize = 8;

pub async fn run(port: &AdminPort, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(port).await?;
    let overview = match admin.call(AdminApi::get_overview, api::GetOverviewRequest {}).await {
        Err(failed) if failed.code == Some(Code::Unimplemented) => {
            let node = admin.call(AdminApi::get_node, api::GetNodeRequest {}).await?;
            return Err(too_old(&node.version));
        }
        response => response?,
    };
    let dropped_since = render::time(overview.dropped_since_time.as_ref());
    out.json(&json!({
        "needs_operator": overview.needs_operator,
        "revision": overview.revision,
        "nodes": overview.nodes,
        "findings": overview.findings.iter().map(rendered).collect::<Value>(),
        "waiting": overview.waiting.iter().map(rendered).collect::<Value>(),
        "dropped_since_time": dropped_since,
    }));
    for finding in &overview.findings {
        out.text(&described(finding, out));
    }
    for work in &overview.waiting {
        out.text(&format!("waiting: {}", printable(&work.summary)));
    }
    if let Some(since) = dropped_since {
        out.text(&format!("each node counts dropped work since its start (the latest: {since})"));
    }
    if overview.needs_operator {
        let problems = overview.findings.iter().filter(|finding| is_problem(finding));
        return Err(Failed::local(match problems.count() {
            1 => "1 problem needs an operator".to_owned(),
            count => format!("{count} problems need an operator"),
        }));
    }
    let verdict =
        if overview.findings.is_empty() { "nothing is wrong" } else { "no problem was found" };
    let nodes = if overview.nodes == 1 { "node" } else { "nodes" };
    let verdict = out.paint(Tone::Good, verdict);
    out.text(&format!("{verdict}: {} {nodes}, revision {}", overview.nodes, overview.revision));
    Ok(())
}

fn too_old(version: &str) -> Failed {
    Failed::status(
        Code::Unimplemented,
        format!(
            "this host runs Stead {version}, which is too old for `stead status`; name an updated node with --admin-url, \
             or use `stead dead-letters list`, `stead workflows list` and `stead consumers list`"
        ),
    )
}

/// A severity of a later release counts as a problem.
fn is_problem(finding: &api::Finding) -> bool {
    finding.severity() != Severity::Notice
}

/// The lines of a finding, and an empty one.
fn described(finding: &api::Finding, out: &Printer) -> String {
    let label = if is_problem(finding) {
        out.paint(Tone::Fail, "problem:")
    } else {
        out.paint(Tone::Warn, "notice:")
    };
    let mut text = format!("{label} {}\n", printable(&finding.summary));
    let nodes: Vec<&str> = finding.node_ids.iter().map(|id| short(id)).collect();
    let lines = [
        ("nodes", &nodes.join(", ")),
        ("cause", &finding.detail),
        ("cure", &finding.advice),
        ("run", &finding.command),
    ];
    for (name, value) in lines {
        // Further lines, such as a crash's trace, stay in the column, so they cannot pass for a finding or a command.
        for (at, line) in value.lines().enumerate() {
            let name = if at == 0 { name } else { "" };
            text.push_str(&format!("  {name:<7}{}\n", printable(line)));
        }
    }
    text
}

fn short(node_id: &str) -> &str {
    node_id.get(..NODE_ID_CHARS).unwrap_or(node_id)
}

fn rendered(finding: &api::Finding) -> Value {
    json!({
        "kind": finding.kind,
        "severity": if is_problem(finding) { "problem" } else { "notice" },
        "subject": finding.subject,
        "count": finding.count,
        "count_is_minimum": finding.count_is_minimum,
        "summary": finding.summary,
        "detail": finding.detail,
        "advice": finding.advice,
        "command": finding.command,
        "node_ids": finding.node_ids,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    #[test]
    fn the_error_of_a_function_stays_in_its_column_and_drives_no_terminal() {
        let finding = api::Finding {
            summary: "1 dead letter waits".into(),
            detail: "tea\nproblem: \u{1b}[2J".into(),
            command: "stead dead-letters list".into(),
            node_ids: vec!["0123456789".into()],
            ..Default::default()
        };
        let text = described(&finding, &Printer::new(Format::Text));
        let lines: Vec<&str> = text.lines().skip(1).collect();
        let expected = [
            "  nodes  01234567",
            "  cause  tea",
            r"         problem: \u{1b}[2J",
            "  run    stead dead-letters list",
        ];
        assert_eq!(lines, expected);
    }
}

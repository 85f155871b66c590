//! `stead deploy --status`: the verifications that run, and the canary.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::AdminPort;
use crate::failed::Failed;
use crate::output::Printer;
use crate::units::short;
use crate::{canary, render, verification};

pub async fn run(port: &AdminPort, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(port).await?;
    let canary = canary::running(&mut admin).await?;
    let listed = admin
        .call(AdminApi::list_verifications, api::ListVerificationsRequest {})
        .await?
        .verifications;
    let (running, ended): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|verification| verification.state == "running");
    if running.is_empty() && canary.is_none() {
        let last = ended.last().map(|last| format!("\n{}", ending(last)));
        return Err(Failed::refused(format!(
            "nothing is being deployed, and no canary runs; `stead revisions` shows what is live{}",
            last.unwrap_or_default()
        )));
    }
    let mut status = canary.as_ref().map_or_else(|| json!({}), canary::rendered);
    status["verifications"] = running.iter().map(rendered).collect();
    out.json(&status);
    running.iter().for_each(|verification| out.say(&described(verification)));
    if let Some(canary) = &canary {
        canary::show(canary, out);
    }
    Ok(())
}

/// Who has asked for the verification, and what for: `ada@laptop, to deploy 9e3809568417`.
fn order(verification: &api::Verification) -> String {
    let who = match verification.asked_by.as_str() {
        "" => "the host",
        who => who,
    };
    let purpose = match verification.purpose.as_str() {
        "deploy" => "to deploy",
        "rollback" => "to roll back to",
        "canary" => "to give more entities to",
        _ => "to check",
    };
    let modules: Vec<_> = verification.modules.iter().map(|digest| short(digest)).collect();
    format!("{who}, {purpose} {}", modules.join(", "))
}

fn described(verification: &api::Verification) -> String {
    let progress = verification::progress(
        (verification.journals, verification.journals_expected),
        (verification.events, verification.events_per_second),
        verification.time_left.and_then(|left| left.try_into().ok()),
    );
    let since = render::time(verification.start_time.as_ref()).unwrap_or_default();
    format!("a verification runs since {since}, for {}: {progress}", order(verification))
}

fn ending(verification: &api::Verification) -> String {
    let end = match verification.state.as_str() {
        "passed" => "the code can read what is stored",
        "refused" => "the code cannot read what is stored",
        "left" => "the command ended before it did, so nothing was deployed",
        _ => "it failed",
    };
    let at = render::time(verification.end_time.as_ref()).unwrap_or_default();
    format!("the last verification ended at {at}, for {}: {end}", order(verification))
}

fn rendered(verification: &api::Verification) -> Value {
    json!({
        "purpose": verification.purpose,
        "asked_by": verification.asked_by,
        "modules": verification.modules,
        "start_time": render::time(verification.start_time.as_ref()),
        "journals": verification.journals,
        "journals_expected": verification.journals_expected,
        "events": verification.events,
        "events_per_second": verification.events_per_second,
        "time_left_ms": render::millis(verification.time_left.as_ref()),
        "unreadable_count": verification.unreadable_count,
        "node_id": verification.node_id,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_says_who_deploys_what_and_how_it_ended() {
        let mut verification = api::Verification {
            purpose: "deploy".into(),
            asked_by: "ada@laptop".into(),
            modules: vec!["sha256:9e38095684170000".into()],
            journals: 7,
            journals_expected: 10,
            state: "running".into(),
            ..Default::default()
        };
        let text = described(&verification);
        let parts = ["for ada@laptop, to deploy 9e3809568417: ", "7 of 10 journals"];
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        verification.state = "left".into();
        assert!(ending(&verification).ends_with("so nothing was deployed"));
    }
}

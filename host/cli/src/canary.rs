//! `stead deploy --canary`, `--next` and `--wait`: a canary, which only a share of the entities has.

use serde_json::{Map, Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::{AdminPort, DeployArgs};
use crate::failed::Failed;
use crate::limits::ROLLOUT_CHECKED_EVERY;
use crate::output::Printer;
use crate::render;

pub fn steps(args: &DeployArgs) -> Option<api::CanarySteps> {
    let every = args.every.and_then(|every| every.try_into().ok());
    let percents = args.canary.clone();
    (!percents.is_empty()).then_some(api::CanarySteps { percents, every })
}

/// Shows how the canary does that runs.
pub fn show(canary: &api::Canary, out: &Printer) {
    describe(canary, out);
    let rows = [("new", &canary.new_code), ("old", &canary.old_code)];
    let rows = rows.map(|(name, share)| share_row(name, share.as_ref()));
    out.table(["CODE", "COMMANDS", "ENTITIES", "CRASHED", "REJECTED", "MEDIAN TIME"], rows);
    canary.broken.iter().for_each(|reason| out.warn(&format!("this node lacks {reason}")));
}

pub async fn next(port: &AdminPort, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(port).await?;
    let api::DeployResponse { revision, warnings, .. } =
        admin.call(AdminApi::take_canary_step, api::TakeCanaryStepRequest {}).await?;
    warnings.iter().for_each(|warning| out.warn(warning));
    if out.is_json() {
        out.json(&json!({ "revision": revision }));
        return Ok(());
    }
    begun(&mut admin, out).await
}

/// Says what a step has changed.
pub async fn begun(admin: &mut AdminConnection, out: &Printer) -> Result<(), Failed> {
    match running(admin).await? {
        Some(canary) => {
            describe(&canary, out);
            out.say("`stead deploy --status` shows how it does, and `stead rollback` undoes it");
        }
        None => out.say("all entities have the new code"),
    }
    Ok(())
}

/// Shows the steps until the last one, if the user wants to wait for it.
pub async fn wait(
    admin: &mut AdminConnection,
    args: &DeployArgs,
    modules: &[String],
    out: &Printer,
) -> Result<(), Failed> {
    if !args.wait || args.plan {
        return Ok(());
    }
    let mut seen = None;
    loop {
        tokio::time::sleep(ROLLOUT_CHECKED_EVERY).await;
        match running(admin).await? {
            Some(canary) => {
                if seen.is_some_and(|seen| seen != canary.revision) {
                    describe(&canary, out);
                }
                seen = Some(canary.revision);
            }
            None => return ended(admin, modules, out).await,
        }
    }
}

async fn ended(
    admin: &mut AdminConnection,
    modules: &[String],
    out: &Printer,
) -> Result<(), Failed> {
    let request = api::ListRevisionsRequest { page_size: 1, ..Default::default() };
    let revisions = admin.call(AdminApi::list_revisions, request).await?.revisions;
    let Some(live) = revisions.into_iter().next() else {
        return Err(Failed::refused("the host has no revision any more"));
    };
    let is_live = |digest: &String| live.modules.iter().any(|module| module.digest == *digest);
    if !modules.iter().all(is_live) {
        return Err(Failed::refused(format!("the canary was undone: {}", live.note)));
    }
    out.say("all entities have the new code");
    Ok(())
}

pub async fn running(admin: &mut AdminConnection) -> Result<Option<api::Canary>, Failed> {
    match admin.client.get_canary(api::GetCanaryRequest {}).await {
        Ok(canary) => Ok(Some(canary.into_inner())),
        Err(status) if status.code() == tonic::Code::NotFound => Ok(None),
        Err(status) => Err(admin.failed(status)),
    }
}

fn describe(canary: &api::Canary, out: &Printer) {
    let api::Canary { revision, percent, .. } = canary;
    let percents = canary.steps.iter().flat_map(|steps| &steps.percents);
    let next = percents.copied().find(|next| next > percent).unwrap_or(100);
    let when = match render::time(canary.next_step_time.as_ref()) {
        Some(time) => format!("at {time}"),
        None => "follow with `stead deploy --next`".to_owned(),
    };
    out.say(&format!(
        "revision {revision} gives {percent}% of the entities to the new code; {next}% {when}"
    ));
}

fn share_row(name: &str, share: Option<&api::CanaryShare>) -> [String; 6] {
    let share = share.cloned().unwrap_or_default();
    let rejected = share.rejected.iter();
    let rejected: Vec<_> = rejected.map(|it| format!("{} {}", it.entities, it.code)).collect();
    [
        name.into(),
        share.commands.to_string(),
        share.entities.to_string(),
        share.crashed.to_string(),
        rejected.join(", "),
        median_us(&share).map(|us| format!("{us} µs")).unwrap_or_default(),
    ]
}

fn median_us(share: &api::CanaryShare) -> Option<u128> {
    let median = std::time::Duration::try_from(share.median?).ok()?;
    Some(median.as_micros())
}

pub fn rendered(canary: &api::Canary) -> Value {
    let share = |share: Option<&api::CanaryShare>| {
        let share = share.cloned().unwrap_or_default();
        let rejected = share.rejected.iter().map(|it| (it.code.clone(), it.entities.into()));
        json!({
            "commands": share.commands,
            "entities": share.entities,
            "crashed": share.crashed,
            "rejected": rejected.collect::<Map<_, _>>(),
            "median_us": median_us(&share),
        })
    };
    let steps = canary.steps.clone().unwrap_or_default();
    json!({
        "revision": canary.revision,
        "from_revision": canary.from_revision,
        "percent": canary.percent,
        "percents": steps.percents,
        "every_ms": render::millis(steps.every.as_ref()),
        "modules": canary.modules,
        "next_step_time": render::time(canary.next_step_time.as_ref()),
        "broken": canary.broken,
        "new_code": share(canary.new_code.as_ref()),
        "old_code": share(canary.old_code.as_ref()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_lists_what_it_rejected() {
        let share = api::CanaryShare {
            commands: 9,
            entities: 3,
            crashed: 1,
            rejected: vec![api::CanaryRejections { code: "not_found".into(), entities: 2 }],
            median: Some(prost_types::Duration { seconds: 0, nanos: 42_000 }),
        };
        let row = share_row("new", Some(&share));
        assert_eq!(row, ["new", "9", "3", "1", "2 not_found", "42 µs"]);
        let canary = api::Canary { new_code: Some(share), ..Default::default() };
        assert_eq!(rendered(&canary)["new_code"]["rejected"]["not_found"], 2);
    }
}

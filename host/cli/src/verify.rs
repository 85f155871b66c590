//! `stead verify`: whether a deploy would be refused.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::AdminConnection;
use crate::args::{Verify, VerifyArgs};
use crate::failed::Failed;
use crate::output::Printer;
use crate::verification::VerifiedModules;
use crate::{deploy, stage, verification, verify_data};
use stead_common::Digest;
use stead_registry::verify_report::UnreadableJournal;

pub async fn run(args: VerifyArgs, out: &Printer) -> Result<(), Failed> {
    if args.verify == Verify::None {
        return Err(Failed::usage("--verify none verifies nothing; use newest or all"));
    }
    let (files, grants) = deploy::staged_modules(&args.files, &args.terms, out).await?;
    let modules: Vec<_> = files.iter().map(|file| Digest::of(&file.bytes).to_string()).collect();
    let steps = api::CanarySteps { percents: args.canary, every: None };
    let request = api::DeployRequest {
        canary: Some(steps).filter(|it| !it.percents.is_empty()),
        ..deploy::plan_request(modules.clone(), &grants, &args.terms)
    };
    let VerifiedModules { report, verdict } = match &args.data {
        Some(dir) => verify_data::verify(&files, request, dir, args.verify, out).await?,
        None => {
            let mut admin = AdminConnection::connect(&args.port).await?;
            deploy::upload_all(&mut admin, &files, out).await?;
            verification::verify(&mut admin, modules, args.verify, Some(request), out).await?
        }
    };
    out.json(&json!({
        "journals": report.journals,
        "events": report.events,
        "complete": report.is_complete,
        "unreadable_count": report.unreadable_count,
        "unreadable": report.unreadable.iter().map(render).collect::<Value>(),
        "notes": verdict.iter().flatten().flat_map(|plan| plan.notes.clone()).collect::<Value>(),
        "warnings": deploy::warnings(&files, verdict.as_ref().ok().and_then(Option::as_ref)),
    }));
    let plan = verdict.map_err(|failed| stage::with_file_hint(failed, &grants))?;
    verification::readable(&report)?;
    let Some(plan) = plan else {
        out.warn("this host has only read the journals, and a deploy checks more; update the host");
        return Ok(());
    };
    deploy::print_notes(&plan, out);
    if !args.terms.yes {
        deploy::warn_of_removals(&plan.changes, out);
    }
    out.say("the host would accept this deploy; nothing was deployed");
    Ok(())
}

fn render(journal: &UnreadableJournal) -> Value {
    json!({
        "journal": journal.address.journal.as_str(),
        "id": journal.address.id.as_str(),
        "seq": journal.seq.0,
        "event_type": journal.type_name,
        "reason": journal.reason,
    })
}

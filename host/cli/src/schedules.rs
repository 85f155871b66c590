//! `stead schedules ..`: the methods that the host calls by a calendar.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::{AdminPort, ScheduleArgs, ScheduleTimesArgs, SchedulesCommand};
use crate::failed::Failed;
use crate::output::{Printer, printable};
use crate::render;
use stead_common::clock;
use stead_registry::calendar::Calendar;
use stead_runtime::schedules::ScheduleOrder;

pub async fn run(command: SchedulesCommand, out: &Printer) -> Result<(), Failed> {
    match command {
        SchedulesCommand::List(port) => list(port, out).await,
        SchedulesCommand::Run(args) => give(ScheduleOrder::Run, args, out).await,
        SchedulesCommand::Pause(args) => give(ScheduleOrder::Pause, args, out).await,
        SchedulesCommand::Resume(args) => give(ScheduleOrder::Resume, args, out).await,
        SchedulesCommand::Times(args) => times(&args, out),
    }
}

async fn list(port: AdminPort, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&port).await?;
    let schedules =
        admin.call(AdminApi::list_schedules, api::ListSchedulesRequest {}).await?.schedules;
    out.json(&json!({ "schedules": schedules.iter().map(schedule).collect::<Value>() }));
    let header = ["SCHEDULE", "CRON", "ZONE", "NEXT", "LAST", "STATE", "SKIPPED"];
    out.list(header, schedules.iter().map(row), "no deployed method has a (stead.cron)");
    for api::Schedule { name, last_run, .. } in &schedules {
        if let Some(run) = last_run.as_ref().filter(|run| !run.error.is_empty()) {
            out.warn(&printable(&format!("the last run of {name}: {}", run.error)));
        }
    }
    Ok(())
}

async fn give(order: ScheduleOrder, args: ScheduleArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let request = api::ScheduleRequest { name: args.name };
    let changed = match order {
        ScheduleOrder::Run => admin.call(AdminApi::run_schedule, request).await?,
        ScheduleOrder::Pause => admin.call(AdminApi::pause_schedule, request).await?,
        ScheduleOrder::Resume => admin.call(AdminApi::resume_schedule, request).await?,
    };
    out.json(&schedule(&changed));
    let name = &changed.name;
    out.say(&match order {
        ScheduleOrder::Run => format!("{name} runs now; `stead schedules list` shows how it ends"),
        ScheduleOrder::Pause => format!("{name} is paused"),
        ScheduleOrder::Resume => format!("{name} runs next at {}", next(&changed)),
    });
    Ok(())
}

fn times(args: &ScheduleTimesArgs, out: &Printer) -> Result<(), Failed> {
    let calendar = Calendar::parse(&args.expression, &args.zone).map_err(Failed::usage)?;
    let first = calendar.next(args.after.unwrap_or_else(clock::unix_ms)).map_err(Failed::usage)?;
    let times = std::iter::successors(Some(first), |last| calendar.next(*last).ok());
    let mut listed = Vec::new();
    for unix_ms in times.take(args.count as usize) {
        let time = calendar.local(unix_ms);
        out.text(&time);
        listed.push(json!({ "time": time, "unix_ms": unix_ms }));
    }
    out.json(&json!({ "times": listed }));
    Ok(())
}

fn next(schedule: &api::Schedule) -> String {
    let none = if schedule.paused { "paused" } else { "never" };
    render::time(schedule.next_time.as_ref()).unwrap_or_else(|| none.into())
}

fn state(run: &api::ScheduleRun) -> String {
    run.state().as_str_name().to_lowercase()
}

fn row(schedule: &api::Schedule) -> [String; 7] {
    let last = schedule.last_run.as_ref();
    [
        schedule.name.clone(),
        schedule.cron.clone(),
        schedule.zone.clone(),
        next(schedule),
        last.and_then(|run| render::time(run.start_time.as_ref())).unwrap_or_default(),
        last.map(|run| state(run).replace('_', " ")).unwrap_or_default(),
        schedule.skipped.to_string(),
    ]
}

fn schedule(schedule: &api::Schedule) -> Value {
    let run = |run: &api::ScheduleRun| {
        json!({
            "state": state(run),
            "planned_time": render::time(run.planned_time.as_ref()),
            "start_time": render::time(run.start_time.as_ref()),
            "end_time": render::time(run.end_time.as_ref()),
            "manual": run.manual,
            "error": run.error,
            "effect_id": run.effect_id,
            "workflow": run.workflow.as_ref().map(crate::workflows::workflow),
        })
    };
    json!({
        "name": schedule.name,
        "cron": schedule.cron,
        "zone": schedule.zone,
        "paused": schedule.paused,
        "next_time": render::time(schedule.next_time.as_ref()),
        "skipped": schedule.skipped,
        "last_run": schedule.last_run.as_ref().map(run),
    })
}

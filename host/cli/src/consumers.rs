//! `stead consumers ..`: the progress of consumer groups and views.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::reset_consumer_request::To;
use stead_registry::SUBSCRIPTION;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::{
    AdminPort, ConsumeFrom, ConsumersAcceptGapsArgs, ConsumersCommand, ConsumersDeleteArgs,
    ConsumersMoveArgs, ConsumersResetArgs, ConsumersSkipArgs,
};
use crate::confirm::confirm;
use crate::failed::Failed;
use crate::output::{Printer, printable};
use crate::render;

const LIST: &str = "see `stead consumers list`";

pub async fn run(command: ConsumersCommand, out: &Printer) -> Result<(), Failed> {
    match command {
        ConsumersCommand::List(port) => list(port, out).await,
        ConsumersCommand::Reset(args) => reset(args, out).await,
        ConsumersCommand::Move(args) => move_subscription(args, out).await,
        ConsumersCommand::Skip(args) => skip(args, out).await,
        ConsumersCommand::Delete(args) => delete(args, out).await,
        ConsumersCommand::AcceptGaps(args) => accept_gaps(args, out).await,
    }
}

async fn list(port: AdminPort, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&port).await?;
    let consumers =
        admin.call(AdminApi::list_consumers, api::ListConsumersRequest {}).await?.consumers;
    out.json(&json!({ "consumers": consumers.iter().map(consumer).collect::<Value>() }));
    let header = ["GROUP", "JOURNAL", "SERVICE", "STATE", "BEHIND", "FAILING"];
    out.list(header, consumers.iter().map(row), "no deployed service consumes a journal");
    for consumer in &consumers {
        let (group, reason) = (&consumer.group, &consumer.waiting_reason);
        if !reason.is_empty() {
            let state = if consumer.serving || !consumer.view {
                "needs attention"
            } else {
                "is not served yet"
            };
            out.warn(&format!("{group} {state}: {}", reason.trim_end()));
        }
        if consumer.dead_letters > 0 {
            out.warn(&printable(&format!(
                "{group} has dead letters; `stead dead-letters list` shows them"
            )));
        }
        for laggard in failing(consumer) {
            out.warn(&format!(
                "{group}: event {} of {} failed {} times: {}",
                laggard.seq,
                printable(&laggard.entity_id),
                laggard.tries,
                laggard.error.trim_end()
            ));
        }
    }
    Ok(())
}

fn failing(consumer: &api::Consumer) -> impl Iterator<Item = &api::ConsumerLaggard> {
    consumer.laggards.iter().filter(|laggard| !laggard.delayed)
}

fn row(consumer: &api::Consumer) -> [String; 6] {
    let state = match (consumer.service.is_empty(), consumer.view, consumer.serving) {
        (true, ..) => "retired",
        _ if consumer.gaps > 0 => "incomplete",
        (_, true, true) => "served",
        (_, true, false) => "building",
        (_, false, _) if !consumer.waiting_reason.is_empty() => "failing",
        (_, false, _) if consumer.behind > 0 || !consumer.laggards.is_empty() => "behind",
        (_, false, _) => "up to date",
    };
    let state = match consumer.audit {
        None => state.into(),
        Some(audit) if audit.entities <= audit.checked => {
            format!("{state}, audited {}", audit.checked)
        }
        Some(audit) => format!("{state}, audited {} of {}", audit.checked, audit.entities),
    };
    let more = if consumer.more_laggards { "+" } else { "" };
    [
        consumer.group.clone(),
        match (consumer.journal.as_str(), consumer.topic.as_str()) {
            (source, "") | ("", source) => source.into(),
            (journal, topic) => format!("{journal} > {topic}"),
        },
        consumer.service.clone(),
        state,
        consumer.behind.to_string(),
        format!("{}{more}", failing(consumer).count() + consumer.dead_letters as usize),
    ]
}

fn consumer(consumer: &api::Consumer) -> Value {
    let laggard = |laggard: &api::ConsumerLaggard| {
        json!({
            "entity_id": laggard.entity_id,
            "seq": laggard.seq,
            "delayed": laggard.delayed,
            "tries": laggard.tries,
            "error": laggard.error,
            "next_try_time": render::time(laggard.next_try_time.as_ref()),
        })
    };
    json!({
        "group": consumer.group,
        "journal": consumer.journal,
        // For older programs.
        "event_log": consumer.journal,
        "service": consumer.service,
        "view": consumer.view,
        "serving": consumer.serving,
        "waiting_reason": consumer.waiting_reason,
        "behind": consumer.behind,
        "topic": consumer.topic,
        "position": consumer.position,
        "dead_letters": consumer.dead_letters,
        "gaps": consumer.gaps,
        "audit": consumer.audit.map(|audit| json!({ "checked": audit.checked, "entities": audit.entities })),
        "laggards": consumer.laggards.iter().map(laggard).collect::<Value>(),
        "more_laggards": consumer.more_laggards,
    })
}

async fn reset(args: ConsumersResetArgs, out: &Printer) -> Result<(), Failed> {
    let (to, from, what) = match args.from {
        ConsumeFrom::Beginning => {
            (To::Beginning, "beginning", "every event will be consumed again")
        }
        ConsumeFrom::Now => (To::Now, "now", "events that are not consumed yet never will be"),
    };
    // The host refuses to reset a subscription or a view, and says why.
    if !args.yes && ![SUBSCRIPTION, "view:"].iter().any(|kind| args.group.starts_with(kind)) {
        confirm(&format!("{} starts again: {what}", args.group), LIST)?;
    }
    let mut admin = AdminConnection::connect(&args.port).await?;
    let request = api::ResetConsumerRequest {
        group: args.group.clone(),
        to: to.into(),
        ..Default::default()
    };
    let dropped = admin.call(AdminApi::reset_consumer, request).await?.dropped_events;
    out.json(&json!({ "group": args.group, "from": from, "dropped_events": dropped }));
    out.say(&format!(
        "{} starts again from {from}; unread events that it gives up: {dropped}",
        args.group
    ));
    Ok(())
}

async fn move_subscription(args: ConsumersMoveArgs, out: &Printer) -> Result<(), Failed> {
    let ConsumersMoveArgs { group, to, yes, port } = args;
    if !yes {
        let outcome = "unread messages before that position are skipped, and those after it may take effect again";
        confirm(&format!("{group} is moved: {outcome}"), LIST)?;
    }
    let mut admin = AdminConnection::connect(&port).await?;
    let request = api::MoveSubscriptionRequest { group: group.clone(), ..to };
    let api::MoveSubscriptionResponse { previous_position, position } =
        admin.call(AdminApi::move_subscription, request).await?;
    out.json(
        &json!({ "group": group, "previous_position": previous_position, "position": position }),
    );
    let [from, to] = [previous_position, position].map(|offsets| {
        let mut offsets = Vec::from_iter(offsets);
        offsets.sort_unstable();
        offsets.iter().map(|(at, next)| format!("{at}:{next}")).collect::<Vec<_>>().join(",")
    });
    let from = if from.is_empty() { from } else { format!(" from {from}") };
    out.say(&format!("moved {group}{from} to {to}"));
    Ok(())
}

async fn skip(args: ConsumersSkipArgs, out: &Printer) -> Result<(), Failed> {
    let ConsumersSkipArgs { group, entity_id, seq, yes, port } = args;
    if !yes {
        confirm(&format!("{group} will never consume event {seq} of {entity_id}"), LIST)?;
    }
    let mut admin = AdminConnection::connect(&port).await?;
    let request = api::SkipEventRequest { group: group.clone(), entity_id: entity_id.clone(), seq };
    admin.call(AdminApi::skip_event, request).await?;
    out.json(&json!({ "group": group, "entity_id": entity_id, "seq": seq }));
    out.say(&format!("{group} skips event {seq} of {entity_id}"));
    Ok(())
}

async fn accept_gaps(args: ConsumersAcceptGapsArgs, out: &Printer) -> Result<(), Failed> {
    let ConsumersAcceptGapsArgs { group, port } = args;
    let mut admin = AdminConnection::connect(&port).await?;
    let request = api::AcceptGapsRequest { group: group.clone() };
    let gaps = admin.call(AdminApi::accept_gaps, request).await?.gaps;
    out.json(&json!({ "group": group, "gaps": gaps }));
    out.say(&format!("accepted gaps of {group}: {gaps}"));
    Ok(())
}

async fn delete(args: ConsumersDeleteArgs, out: &Printer) -> Result<(), Failed> {
    let ConsumersDeleteArgs { group, yes, port } = args;
    let is_subscription = group.starts_with(SUBSCRIPTION);
    let outcome = match is_subscription {
        true => format!("{group} goes on where its group stands in the broker"),
        false => format!("if {group} is ever deployed again, it starts without a position"),
    };
    if !yes {
        confirm(&outcome, LIST)?;
    }
    let mut admin = AdminConnection::connect(&port).await?;
    let request = api::DeleteConsumerRequest { group: group.clone() };
    admin.call(AdminApi::delete_consumer, request).await?;
    out.json(&json!({ "group": group }));
    out.say(&if is_subscription { outcome } else { format!("deleted {group}") });
    Ok(())
}

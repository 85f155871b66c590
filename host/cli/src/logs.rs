//! `stead logs`: what functions print, and how they crash.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection, full_name};
use crate::args::LogsArgs;
use crate::failed::Failed;
use crate::output::{Printer, Tone, printable};
use crate::render;

pub async fn run(args: LogsArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let service = match &args.service {
        Some(typed) => service(&mut admin, typed).await?,
        None => String::new(),
    };
    let nothing = nothing_printed(&service, args.entity.as_deref());
    let request = api::WatchOutputRequest {
        service,
        entity_id: args.entity.unwrap_or_default(),
        newest: Some(args.newest),
        follow: args.follow,
    };
    let mut entries = admin.call(AdminApi::watch_output, request).await?;
    let mut is_empty = true;
    while let Some(entry) = entries.message().await.map_err(|status| admin.failed(status))? {
        is_empty = false;
        if out.is_json() {
            out.print(&render_entry(&entry).to_string());
        } else if entry.notice.is_empty() {
            out.text(&shown(&entry, |tone, text| out.paint(tone, text)));
        } else {
            out.warn(&entry.notice);
        }
        if out.has_lost_its_reader() {
            return Ok(());
        }
    }
    if args.follow {
        return Err(Failed::unreachable("the host is stopping, so there is nothing more to show"));
    }
    if is_empty {
        out.say(&nothing);
    }
    Ok(())
}

fn nothing_printed(service: &str, entity: Option<&str>) -> String {
    let who = match (service, entity) {
        ("", None) => return "no function has printed anything since the host was started".into(),
        ("", Some(id)) => format!("the entity {id}"),
        (service, None) => service.to_owned(),
        (service, Some(id)) => format!("{service}/{id}"),
    };
    format!("{} has printed nothing since the host was started", printable(&who))
}

/// The full name of a service. Other names are passed on: there may be output of a service that is no longer
/// deployed.
async fn service(admin: &mut AdminConnection, typed: &str) -> Result<String, Failed> {
    let services = admin.services().await?.services;
    if let Some(service) = services.iter().find(|service| service.journal == typed) {
        return Ok(service.name.clone());
    }
    Ok(full_name(&services, typed)?.unwrap_or(typed).into())
}

fn render_entry(entry: &api::OutputEntry) -> Value {
    json!({
        "time": render::time(entry.time.as_ref()),
        "service": entry.service,
        "entity_id": entry.entity_id,
        "during": entry.during,
        "request_id": entry.request_id,
        "node_id": entry.node_id,
        "text": entry.text,
        "crash": entry.crash,
        "notice": entry.notice,
    })
}

/// The lines of a text after the first are indented, so that nobody can forge an entry.
fn shown(entry: &api::OutputEntry, paint: impl Fn(Tone, &str) -> String) -> String {
    let service = entry.service.rsplit('.').next().unwrap_or_default();
    let mut source = vec![render::time(entry.time.as_ref()).unwrap_or_default()];
    source.push(match entry.entity_id.as_str() {
        "" => service.to_owned(),
        id => format!("{service}/{id}"),
    });
    source.push(entry.during.clone());
    let source = paint(Tone::Quiet, &printable(&source.join(" ")));
    let crash = match entry.crash.is_empty() {
        true => String::new(),
        false => paint(Tone::Fail, "crashed: "),
    };
    let text = entry.text.replace('\t', "    ");
    let lines: Vec<_> = text.lines().map(printable).collect();
    format!("{source}  {crash}{}", lines.join("\n    "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_log_speaks_only_of_what_was_asked_for() {
        assert!(nothing_printed("", None).starts_with("no function has printed"));
        assert!(nothing_printed("Cart", None).starts_with("Cart has printed nothing"));
        assert!(nothing_printed("Cart", Some("ada")).starts_with("Cart/ada has printed nothing"));
    }

    #[test]
    fn an_entry_names_its_source_and_cannot_forge_another() {
        let entry = api::OutputEntry {
            time: Some(prost_types::Timestamp { seconds: 0, nanos: 0 }),
            service: "shop.v1.Cart".into(),
            entity_id: "ada".into(),
            during: "AddItem".into(),
            text: "one\n\x1b[2Jtwo".into(),
            crash: "trap".into(),
            ..Default::default()
        };
        let text = shown(&entry, |_, text| text.to_owned());
        let expected = "1970-01-01T00:00:00Z Cart/ada AddItem  crashed: one\n    \\u{1b}[2Jtwo";
        assert_eq!(text, expected);
    }
}

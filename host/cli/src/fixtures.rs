//! `stead fixtures`: writes histories of real entities to files, which the test kits of the SDKs fold.

use std::path::Path;

use anyhow::Context;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::FixturesArgs;
use crate::failed::Failed;
use crate::output::Printer;
use crate::render;
use stead_common::Digest;

/// Characters of an id that the name of its file has.
const NAME_CHARS: usize = 40;

pub async fn run(args: FixturesArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let entity_type = admin.entity_type(&args.entity_type).await?;
    let (count, blank_strings) = (args.entities, args.blank_strings);
    let request = api::ExportHistoriesRequest { entity_type, count, blank_strings };
    let mut messages = admin.call(AdminApi::export_histories, request).await?;
    let unwritable = |path: &Path| format!("cannot write {}", path.display());
    std::fs::create_dir_all(&args.out).with_context(|| unwritable(&args.out))?;
    let (mut events, mut files, mut left_out) = (Vec::new(), Vec::new(), Vec::new());
    while let Some(message) = messages.message().await.map_err(|status| admin.failed(status))? {
        events.extend(message.events);
        let Some(entity) = message.entity else { continue };
        let events = std::mem::take(&mut events);
        if !entity.left_out.is_empty() {
            out.warn(&format!("{} is left out: {}", entity.id, entity.left_out));
            left_out.push(json!({ "id": entity.id, "reason": entity.left_out }));
            continue;
        }
        let name = file_name(&entity.id);
        let path = args.out.join(&name);
        let text = format!("{:#}\n", fixture(&entity, &events));
        std::fs::write(&path, text).with_context(|| unwritable(&path))?;
        files.push(name);
    }
    let dir = args.out.display().to_string();
    out.json(&json!({ "dir": dir, "files": files, "left_out": left_out }));
    let histories = match files.len() {
        1 => "1 history".to_owned(),
        more => format!("{more} histories"),
    };
    out.say(&format!("wrote {histories} to {dir}"));
    Ok(())
}

/// The same for the same id, and safe on every file system.
fn file_name(id: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
    let readable: String = id.chars().take(NAME_CHARS).map(safe).collect();
    format!("{readable}-{}.json", Digest::of(id.as_bytes()).short())
}

/// The SDKs read this format.
fn fixture(entity: &api::ExportedEntity, events: &[api::Event]) -> Value {
    let event = |event: &api::Event| {
        json!({
            "seq": event.seq,
            "time": render::time(event.time.as_ref()),
            "type": event.r#type,
            "data": STANDARD.encode(&event.data),
            "json": event.json.as_ref().map(render::to_json),
        })
    };
    let state = |state: &api::GetStateResponse| {
        json!({
            "type": state.r#type,
            "data": STANDARD.encode(&state.data),
            "json": state.json.as_ref().map(render::to_json),
        })
    };
    let snapshot = entity.snapshot.as_ref().map(|stored| {
        let mut snapshot = state(stored);
        snapshot["seq"] = stored.seq.into();
        snapshot
    });
    json!({
        "service": entity.service,
        "journal": entity.journal,
        "id": entity.id,
        "events": events.iter().map(event).collect::<Value>(),
        "snapshot": snapshot,
        "state": entity.state.as_ref().map(state),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_files_are_safe_and_differ_for_different_ids() {
        let name = file_name("ada");
        assert!(name.starts_with("ada-") && name.ends_with(".json"), "{name}");
        assert_eq!(file_name("ada"), name);
        assert_ne!(file_name("a/b"), file_name("a_b"));
        for id in ["../../etc/passwd", "é\0\n", "", &"x".repeat(1_024)] {
            let name = file_name(id);
            let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            assert!(name.chars().all(is_safe) && !name.contains(".."), "{name}");
            assert!(name.len() < 80, "{name}");
        }
    }

    #[test]
    fn a_fixture_has_the_fields_that_the_sdks_read() {
        let event =
            api::Event { seq: 1, r#type: "t.E".into(), data: vec![0], ..Default::default() };
        let state = api::GetStateResponse { seq: 1, r#type: "t.S".into(), ..Default::default() };
        let entity = api::ExportedEntity {
            service: "t.Cart".into(),
            journal: "cart".into(),
            id: "ada".into(),
            snapshot: Some(state),
            ..Default::default()
        };
        let expected = json!({
            "service": "t.Cart", "journal": "cart", "id": "ada",
            "events": [{ "seq": 1, "time": null, "type": "t.E", "data": "AA==", "json": null }],
            "snapshot": { "seq": 1, "type": "t.S", "data": "", "json": null },
            "state": null,
        });
        assert_eq!(fixture(&entity, &[event]), expected);
    }
}

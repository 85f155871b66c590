//! `stead entity diff`: how the state changed between two events, or what two modules make of the same events.

use serde_json::{Value, json};

use crate::args::EntityDiffArgs;
use crate::deploy;
use crate::entity::name::connect;
use crate::entity::states::{EntityStates, print_changes};
use crate::failed::Failed;
use crate::json_diff::{self, JsonChange};
use crate::output::Printer;
use crate::units::short;

pub async fn run(args: EntityDiffArgs, out: &Printer) -> Result<(), Failed> {
    if args.module.len() > 2 {
        return Err(Failed::usage("two modules can be compared; give --module once or twice"));
    }
    let files = deploy::modules(&args.module, out).await?;
    let (mut admin, entity_type, id) = connect(args.entity).await?;
    let modules = deploy::digests(&deploy::upload_all(&mut admin, &files, out).await?);
    let (before, after) = match &modules[..] {
        [old, new] => (Some(old.as_str()), Some(new.as_str())),
        [new] => (None, Some(new.as_str())),
        _ => (None, None),
    };
    let mut states = EntityStates { admin: &mut admin, entity_type, id };
    let (from, old) = states.at(args.from.or(args.to), before).await?;
    // With modules, both read the same events, even if others come meanwhile.
    let to = if modules.is_empty() { args.to } else { Some(from) };
    let (to, new) = states.at(to, after).await?;
    let changes = json_diff::changes(&old, &new);
    out.json(&json!({
        "from": { "seq": from, "module": before },
        "to": { "seq": to, "module": after },
        "changes": changes.iter().map(JsonChange::to_json).collect::<Value>(),
    }));
    let name = |module: Option<&str>| module.map_or("the live code".into(), short);
    out.say(&match modules.is_empty() {
        true => format!("from event {from} to event {to}:"),
        false => format!("after event {to}, - {}, + {}:", name(before), name(after)),
    });
    match changes.is_empty() {
        true => out.say("the state is the same"),
        false => print_changes(&changes, out),
    }
    Ok(())
}

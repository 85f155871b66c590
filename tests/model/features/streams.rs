//! Durable streams, read from the beginning and from a saved offset.

use crate::expected::{brief, shortfall};
use crate::nodes::{items, words};
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

const NAME: &str = "a stream has each event of the present life once";
const BEGINNING: &str = "-1";

pub const FEATURE: Feature = Feature {
    operations: &[Operation {
        name: "read-streams",
        weight: 4,
        arguments: &[],
        then: "",
        run: |world, _| read_all(world),
    }],
    pairs: &[],
    calm: |_| {},
    invariants: &[Invariant {
        name: NAME,
        check: |world| {
            read_all(world);
            Vec::new()
        },
    }],
};

fn read_all(world: &mut World) {
    let names = world.expected.known().map(|it| it.0.clone());
    let has_stream = |name: &String| name.starts_with("ledger/") || name.starts_with("log/");
    for name in names.filter(has_stream).collect::<Vec<_>>() {
        let saved = world.expected.entity(&name).stream.take();
        let resumed = saved.and_then(|(offset, seen)| read(world, &name, offset, seen));
        let fresh = read(world, &name, BEGINNING.into(), Vec::new());
        world.expected.entity(&name).stream = resumed.or(fresh);
    }
}

/// Returns the next offset and all marks that were read, or none if the offset is gone.
fn read(
    world: &mut World,
    name: &str,
    mut offset: String,
    mut seen: Vec<String>,
) -> Option<(String, Vec<String>)> {
    let (from, mut marks, is_trimmed) = (offset.clone(), Vec::new(), name.starts_with("log/"));
    loop {
        let page = world.nodes.get(&format!("/{name}?offset={offset}"));
        if !page.is_ok() {
            world.look(name);
            let may_be_gone =
                is_trimmed || from != BEGINNING || !world.expected.entity(name).exists();
            if page.status != 410 || !may_be_gone {
                world.violate(NAME, &format!("{name} responds to {offset} with {}", page.body));
            }
            return None;
        }
        marks.extend(items(&page.body).iter().flat_map(|event| words(&event["json"]["marks"])));
        offset = page.headers["stream-next-offset"].to_str().expect("text").into();
        if page.headers.contains_key("stream-up-to-date") {
            break;
        }
    }
    let entity = world.expected.entity(name);
    let earlier = &entity.written[..entity.life.began];
    let is_deleted = |mark: &&String| earlier.contains(mark) || world.erased.contains_key(*mark);
    let is_wrong = |mark: &&String| is_deleted(mark) || seen.contains(mark);
    let outdated: Vec<_> = seen.iter().filter(is_deleted).cloned().collect();
    let wrong: Vec<_> = marks.iter().filter(is_wrong).cloned().collect();
    seen.extend(marks);
    let mut owed = entity.own_marks();
    if is_trimmed {
        let first = owed.iter().position(|mark| seen.contains(mark));
        owed.drain(..first.unwrap_or(owed.len().saturating_sub(1)));
    }
    let is_excused =
        entity.may_have_expired(name, &world.nodes.clock) || entity.life.is_rewritten && is_trimmed;
    if let Some(fault) = shortfall(&owed, &seen).filter(|_| !is_excused) {
        world.violate(NAME, &format!("a reader of {name} from {from} {fault}"));
    }
    if !wrong.is_empty() {
        let text = format!("{name} from {from} shows the deleted or repeated {}", brief(&wrong));
        world.violate(NAME, &text);
    }
    if !outdated.is_empty() {
        let text = format!("{name} accepts {from} after the deletion of {}", brief(&outdated));
        world.violate(NAME, &text);
    }
    Some((offset, seen))
}

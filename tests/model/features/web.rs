//! Clients that leave, and static files. The operations of `failures` and `deploys` use these functions.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use stead_registry::static_folder::{PackedFile, section};

use super::calls::sink;
use crate::nodes::text;
use crate::operation::{Feature, Invariant};
use crate::tokens::{USUAL_CALLER, bearer};
use crate::world::World;

const FILES: &str = "static files are those of the live revision";

pub const FEATURE: Feature = Feature {
    operations: &[],
    pairs: &[],
    calm: |_| (),
    invariants: &[Invariant { name: FILES, check: stale_files }],
};

/// An action or a handler writes, waits until its client has gone, and writes again.
pub fn leave_between_writes(world: &mut World) {
    let id = format!("left{}", world.step);
    let (path, body) = match world.step % 2 {
        0 => ("/everything.v1.Target/Outlast", format!(r#"{{"id":"{id}"}}"#)),
        _ => ("/outlast", id.clone()),
    };
    // This waits until the sink has an owner, so that the request does not time out.
    sink(world, &id);
    let address = world.nodes.host().services.address();
    let mut client = TcpStream::connect(address).expect("the node listens");
    let head = format!(
        "host: {address}\r\nauthorization: {}\r\ncontent-type: application/json\r\ncontent-length: {}",
        bearer(USUAL_CALLER),
        body.len()
    );
    write!(client, "POST {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").expect("the node reads");
    assert!(arrives(world, &id, "first"), "{path} does not write to {id}");
    drop(client);
    // A later step may kill the node, so this cannot wait until all is at rest.
    if !arrives(world, &id, "second") {
        world.violate(
            "an action outlasts its client",
            &format!("{path} has written {id} only once"),
        );
    }
}

fn arrives(world: &mut World, id: &str, token: &str) -> bool {
    let start = Instant::now();
    while !sink(world, id).contains(token) {
        if start.elapsed() > world.patience {
            return false;
        }
        world.nodes.wait(Duration::from_millis(100));
    }
    true
}

/// A static folder whose one file names the variant.
pub fn folder_of(variant: &str) -> Vec<u8> {
    let content = variant.to_owned().into();
    section(
        "/files",
        None,
        vec![PackedFile { path: "variant.txt".into(), content, ..PackedFile::default() }],
    )
}

/// Other nodes get a revision a little later, so only a single node must have it at once.
pub fn check_deployed_files(world: &mut World) {
    if world.nodes.all.len() == 1 {
        stale_files(world).iter().for_each(|fault| world.violate(FILES, fault));
    }
}

fn stale_files(world: &mut World) -> Vec<String> {
    let live = &world.expected.code;
    let served = world.nodes.all.iter().map(|_| world.nodes.get("/files/variant.txt").body);
    served
        .filter(|it| text(it) != live)
        .map(|it| format!("a node serves {it}, not {live}"))
        .collect()
}

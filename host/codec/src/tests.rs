//! The JSON mapping with the messages of the gateway's tests, which have every kind of field.

mod direct_json;
mod mapping;

use std::path::Path;
use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, MessageDescriptor};

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folders = [root.join("../gateway/src/testing"), root.join("../../proto")];
    let mut compiler = protox::Compiler::new(folders).unwrap();
    compiler.include_imports(true).open_file("edge.proto").unwrap();
    compiler.descriptor_pool()
});

fn message(name: &str) -> MessageDescriptor {
    POOL.get_message_by_name(name).unwrap()
}

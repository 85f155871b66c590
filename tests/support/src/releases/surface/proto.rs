//! Options, messages, methods and routes of the .proto files.

use protox::prost_reflect::{Cardinality, DescriptorPool, DynamicMessage, Kind};

use super::Surface;
use crate::releases::Build;

/// Only nodes speak it. The rolling update tests that they understand each other.
const PEER: &str = "peer.proto";

pub fn names(build: &Build) -> Surface {
    let files = ["proto/stead", "proto/cloudstate"].map(|folder| build.files(folder, "proto"));
    let files = files.iter().flatten().map(|(path, _)| path).filter(|path| !path.ends_with(PEER));
    let mut compiler = protox::Compiler::new([build.source.join("proto")]).expect("a folder");
    let pool = compiler.open_files(files).expect("valid files").descriptor_pool();
    let is_own = |name: &str| !name.starts_with("google.");
    let mut names = Surface::new();
    for option in pool.all_extensions().filter(|option| is_own(option.full_name())) {
        let kind = kind(option.cardinality(), &option.kind());
        names.insert(format!("option {} {} {kind}", option.full_name(), option.number()));
    }
    for message in pool.all_messages().filter(|message| is_own(message.full_name())) {
        for field in message.fields() {
            // JSON knows a field by its name, and protobuf by its number.
            let kind = kind(field.cardinality(), &field.kind());
            names.insert(format!("field {} {kind}", field.full_name()));
            names.insert(format!("number {} {} {kind}", message.full_name(), field.number()));
        }
    }
    for found in pool.all_enums().filter(|found| is_own(found.full_name())) {
        let values = found.values();
        names.extend(values.map(|it| format!("value {} {}", it.full_name(), it.number())));
    }
    names.extend(methods(&pool));
    names
}

fn kind(cardinality: Cardinality, kind: &Kind) -> String {
    let repeated = if cardinality == Cardinality::Repeated { "repeated " } else { "" };
    format!("{repeated}{kind:?}")
}

fn methods(pool: &DescriptorPool) -> Surface {
    let http = pool.get_extension_by_name("google.api.http").expect("the admin API has routes");
    let mut names = Surface::new();
    for method in pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()) {
        let stream = |streams| if streams { "stream " } else { "" };
        names.insert(format!(
            "method {}({}{}) {}{}",
            method.full_name(),
            stream(method.is_client_streaming()),
            method.input().name(),
            stream(method.is_server_streaming()),
            method.output().name()
        ));
        let options = method.options();
        let rule = options.get_extension(&http);
        names.extend(routes(rule.as_message().expect("a rule"), method.name()));
    }
    names
}

fn routes(rule: &DynamicMessage, method: &str) -> Surface {
    let mut names = Surface::new();
    for (field, value) in rule.fields() {
        if let Some(path) = value.as_str().filter(|path| path.starts_with('/')) {
            names.insert(format!("route {} {path} {method}", field.name().to_uppercase()));
        }
        for further in value.as_list().unwrap_or_default() {
            names.extend(routes(further.as_message().expect("a rule"), method));
        }
    }
    names
}

//! HTTP handlers: services of actions whose descriptor the host writes.
//!
//! So pools, grants, limits, metrics and deploys need no second kind of function. The one method is internal and streams,
//! so no client, function or operator can call it by name, and make up a request's address.

use std::time::Duration;

use prost::Message as _;
use prost::encoding::{bool as flag, bytes as nested};
use prost_reflect::DynamicMessage;
use prost_types::{
    DescriptorProto, FileDescriptorProto, MethodDescriptorProto, ServiceDescriptorProto,
};

use crate::descriptor::{self, HOST_POOL};
use crate::limits::{ENTITY_TYPES_PER_MODULE_MAX, HANDLER_OPTION_BYTES_MAX};
use crate::path_prefix::PathPrefix;
use stead_common::InFlight;
use stead_wasm::{Description, EntityType};

pub(crate) const PREFIX: &str = "http-prefix";
/// These settings are the JSON of the options with the same names.
pub(crate) const NEEDS: &str = "needs";
pub(crate) const LIMIT: &str = "limit";

const PIECE_FILE: &str = "stead/web/piece.proto";

/// Fields of descriptors. `prost_types` cannot hold the options that they lead to.
const FILE_OF_SET: u32 = 1;
const SERVICE_OF_FILE: u32 = 6;
const METHOD_OF_SERVICE: u32 = 2;
const OPTIONS_OF_SERVICE: u32 = 3;
const OPTIONS_OF_METHOD: u32 = 4;
const INTERNAL_OPTION: u32 = 50805;

#[derive(Debug)]
pub struct HttpHandler {
    pub prefix: PathPrefix,
    pub body_bytes_max: u64,
    /// The time until the head of a response, and for the work after its end.
    pub timeout: Duration,
    pub takes_cross_site_forms: bool,
    /// The claim that names the user of a call that has no `sub`.
    pub user_claim: Option<String>,
    /// The requests whose clients decide how long they keep an instance.
    pub streams: InFlight,
}

/// Adds the services of the module's handlers to its descriptors. The error is a sentence.
pub(crate) fn add_descriptors(description: &mut Description) -> Result<(), String> {
    let types = description.entity_types.iter().take(ENTITY_TYPES_PER_MODULE_MAX);
    let handlers: Vec<_> = types.filter(|it| setting(it, PREFIX).is_some()).collect();
    if handlers.is_empty() {
        return Ok(());
    }
    let set = &mut description.file_descriptor_set;
    let own = descriptor::read(set)?;
    let piece = DescriptorProto { name: Some("Piece".into()), ..Default::default() };
    let pieces = FileDescriptorProto { message_type: vec![piece], ..file(PIECE_FILE, "stead.web") };
    nested::encode(FILE_OF_SET, &pieces.encode_to_vec(), set);
    for (place, handler) in handlers.iter().enumerate() {
        let name = &handler.service;
        let is_taken = handlers[..place].iter().any(|other| other.service == *name)
            || own.get_service_by_name(name).is_some()
            || own.get_message_by_name(name).is_some()
            || own
                .files()
                .any(|it| format!("{}.", it.package_name()).starts_with(&format!("{name}.")));
        let encoded = match is_taken {
            true => Err("another handler, a service, a message or a package of the module has this name; give the handler another one".into()),
            false => file_of(handler),
        };
        let named = |fault| descriptor::shorten(format!("the HTTP handler {name:?}: {fault}"));
        nested::encode(FILE_OF_SET, &encoded.map_err(named)?, set);
    }
    Ok(())
}

fn file(name: &str, package: &str) -> FileDescriptorProto {
    FileDescriptorProto {
        name: Some(name.into()),
        package: (!package.is_empty()).then(|| package.into()),
        syntax: Some("proto3".into()),
        ..Default::default()
    }
}

fn file_of(handler: &EntityType) -> Result<Vec<u8>, String> {
    let full_name = &handler.service;
    let is_word = |word: &str| {
        word.starts_with(|first: char| !first.is_ascii_digit())
            && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    if !full_name.split('.').all(is_word) {
        return Err(
            "its name must be words of A-Za-z0-9_ with dots between them, such as shop.Web".into(),
        );
    }
    let (package, name) = full_name.rsplit_once('.').unwrap_or(("", full_name));
    let piece = Some(".stead.web.Piece".to_owned());
    let mut method = MethodDescriptorProto {
        name: Some("Handle".into()),
        input_type: piece.clone(),
        output_type: piece,
        client_streaming: Some(true),
        server_streaming: Some(true),
        options: None,
    }
    .encode_to_vec();
    let mut options = option(handler, LIMIT)?;
    flag::encode(INTERNAL_OPTION, &true, &mut options);
    nested::encode(OPTIONS_OF_METHOD, &options, &mut method);

    let mut service =
        ServiceDescriptorProto { name: Some(name.into()), ..Default::default() }.encode_to_vec();
    nested::encode(METHOD_OF_SERVICE, &method, &mut service);
    nested::encode(OPTIONS_OF_SERVICE, &option(handler, NEEDS)?, &mut service);

    let file = file(&format!("stead/web/handlers/{full_name}.proto"), package);
    let mut file =
        FileDescriptorProto { dependency: vec![PIECE_FILE.into()], ..file }.encode_to_vec();
    nested::encode(SERVICE_OF_FILE, &service, &mut file);
    Ok(file)
}

/// Encodes a setting as the option of its name. Empty if the handler does not have it.
fn option(handler: &EntityType, name: &str) -> Result<Vec<u8>, String> {
    let mut encoded = Vec::new();
    if let Some(json) = setting(handler, name)
        && let Some(pool) = &*HOST_POOL
        && let Some(option) = pool.get_extension_by_name(&format!("stead.{name}"))
        && let prost_reflect::Kind::Message(kind) = option.kind()
    {
        if json.len() > HANDLER_OPTION_BYTES_MAX {
            return Err(format!(
                "the setting {name} has more than {HANDLER_OPTION_BYTES_MAX} bytes"
            ));
        }
        let mut reader = serde_json::Deserializer::from_str(json);
        let value = DynamicMessage::deserialize(kind, &mut reader)
            .and_then(|value| reader.end().map(|()| value))
            .map_err(|error| {
                format!("the setting {name} is not the JSON of a (stead.{name}): {error}")
            })?;
        nested::encode(option.number(), &value.encode_to_vec(), &mut encoded);
    }
    Ok(encoded)
}

fn setting<'a>(handler: &'a EntityType, name: &str) -> Option<&'a str> {
    handler.settings.iter().find(|setting| setting.name == name).map(|setting| &*setting.value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{testing, validate};
    use stead_wasm::Setting;

    fn check(
        name: &str,
        settings: &[(&str, &str)],
    ) -> Result<validate::CheckedDescription, String> {
        let source =
            r#"syntax = "proto3"; package shop.v1; import "stead/options.proto"; message M {}"#;
        let mut description = testing::describe_as("action", source, &[(name, "web")]);
        let settings = [(PREFIX, "/")].iter().chain(settings);
        description.entity_types[0].settings = settings
            .map(|&(name, value)| Setting { name: name.into(), value: value.into() })
            .collect();
        add_descriptors(&mut description)?;
        validate::check(&description).map_err(|faults| faults.join("\n"))
    }

    #[test]
    fn a_handler_has_one_closed_method_with_its_limit() {
        let checked = check("shop.Web", &[(LIMIT, r#"{"concurrency": 2}"#)]).unwrap();
        let method = &checked.entity_types[0].methods["Handle"];
        assert!(method.access.is_internal && method.streams());
        assert_eq!(method.limit.as_ref().unwrap().declared.concurrency, Some(2));
    }

    #[test]
    fn a_wrong_name_or_setting_is_named() {
        for (name, setting, fault) in [
            ("shop", (NEEDS, "{}"), "has this name"),
            ("my-web", (NEEDS, "{}"), "must be words"),
            ("Web", (NEEDS, r#"{"origin": []}"#), "the setting needs is not the JSON"),
            ("Web", ("timeout-ms", "0"), "from 1 to 600000"),
            ("Web", ("cross-site-forms", "yes"), "true or false"),
            ("Web", ("user-claim", ""), "name a claim"),
        ] {
            let found = check(name, &[setting]).err().unwrap();
            assert!(found.contains(fault), "{found}");
        }
    }
}

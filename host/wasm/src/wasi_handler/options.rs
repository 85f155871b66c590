//! What a component of `wasi:http` cannot declare itself. A deploy appends it as a custom section, so it is
//! stored and rolled back with the module.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use wasmparser::{Chunk, Parser, Payload};

use crate::contract::{Description, EntityType, Interfaces, Setting};
use crate::properties::append_section;

const SECTION: &str = "stead:handler";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WasiHandlerOptions {
    /// A module replaces the live one with the same name.
    pub name: String,
    /// Those of any HTTP handler, such as `http-prefix`.
    pub settings: BTreeMap<String, String>,
}

/// A component that also has Stead's exports says itself what it contains.
pub fn is_wasi_handler(exports: &[String]) -> bool {
    let has = |prefix| exports.iter().any(|name| name.starts_with(prefix));
    has("wasi:http/incoming-handler@0.2.") && !has("stead:function/discovery@")
}

impl WasiHandlerOptions {
    /// What such a module names as its SDK.
    pub const SDK: &str = "wasi:http";

    /// None unless the module is such a component, with options that can be read.
    pub fn of(mut module: &[u8]) -> Option<Self> {
        let (mut parser, mut exports, mut section) = (Parser::new(0), Vec::new(), None);
        while let Chunk::Parsed { consumed, payload } = parser.parse(module, true).ok()? {
            module = module.get(consumed..)?;
            match payload {
                Payload::ModuleSection { unchecked_range, .. }
                | Payload::ComponentSection { unchecked_range, .. } => {
                    module = module.get(unchecked_range.len()..)?;
                }
                Payload::ComponentExportSection(found) => {
                    let found = found.into_iter().map_while(Result::ok);
                    exports.extend(found.map(|export| export.name.name.to_owned()));
                }
                Payload::CustomSection(found) if found.name() == SECTION => {
                    section = Some(found.data());
                }
                Payload::End(_) => break,
                _ => {}
            }
        }
        match section {
            _ if !is_wasi_handler(&exports) => None,
            Some(json) => serde_json::from_slice(json).ok(),
            None => Some(Self {
                name: "WasiHandler".into(),
                settings: [("http-prefix".into(), "/".into())].into(),
            }),
        }
    }

    /// Takes a name that protobuf allows, such as `my_app` for `my-app`.
    pub fn name_after(&mut self, file_stem: &str) {
        self.name = file_stem.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        if !self.name.starts_with(|c: char| c.is_ascii_alphabetic()) {
            self.name.insert_str(0, "handler_");
        }
    }

    /// The last section counts.
    pub fn append_to(&self, module: &mut Vec<u8>) {
        let json = serde_json::to_vec(self).unwrap_or_default();
        append_section(module, SECTION, &json);
    }

    pub(crate) fn description(&self, interfaces: Interfaces) -> Description {
        let Self { name, settings } = self.clone();
        let handler = EntityType {
            service: name.clone(),
            kind: "action".into(),
            journal_name: name,
            snapshot_every: 0,
            passivate_after_ms: 0,
            settings: settings.into_iter().map(|(name, value)| Setting { name, value }).collect(),
        };
        Description {
            interfaces,
            file_descriptor_set: Vec::new(),
            entity_types: vec![handler],
            sdk: Self::SDK.into(),
        }
    }
}

//! Shows the path prefixes of HTTP handlers and static folders.

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::output::{Printer, printable};
use crate::units;

/// Each prefix with what serves it.
fn rows(services: &[api::Service], folders: &[api::StaticFolder]) -> Vec<[String; 2]> {
    let handlers = services.iter().filter(|service| !service.http_prefix.is_empty());
    let handlers = handlers.map(|it| [it.http_prefix.clone(), format!("the handler {}", it.name)]);
    let folders = folders.iter().map(|folder| {
        let api::StaticFolder { prefix, files, module_name, .. } = folder;
        let (noun, size) = (if *files == 1 { "file" } else { "files" }, units::size(folder.bytes));
        [prefix.clone(), format!("{files} static {noun} of {module_name} ({size})")]
    });
    let mut rows: Vec<_> = folders.chain(handlers).collect();
    rows.sort();
    rows
}

/// `url` is that of the services port.
pub fn sentences(live: &api::ListServicesResponse, url: &str) -> Vec<String> {
    let rows = rows(&live.services, &live.static_folders).into_iter();
    rows.map(|[prefix, what]| printable(&format!("{url}{prefix} serves {what}"))).collect()
}

/// Prints a table below another one, if there is a prefix.
pub fn print(services: &[api::Service], folders: &[api::StaticFolder], out: &Printer) {
    let rows = rows(services, folders);
    if !rows.is_empty() {
        out.text("");
        out.table(["PREFIX", "SERVES"], rows);
    }
}

pub fn folders_json(folders: &[api::StaticFolder]) -> Value {
    let folder = |folder: &api::StaticFolder| {
        json!({
            "prefix": folder.prefix,
            "module_digest": folder.module_digest,
            "module_name": folder.module_name,
            "files": folder.files,
            "bytes": folder.bytes,
            "fallback": folder.fallback,
        })
    };
    folders.iter().map(folder).collect()
}

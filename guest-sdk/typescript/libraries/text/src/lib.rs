//! What `src/platform/web` of the SDK cannot do without tables or speed.

mod decoder;
mod flate;

use std::cell::RefCell;
use std::collections::BTreeMap;

use encoding_rs::Encoding;

stead_library::export!(handle);

/// Takes its input in parts.
trait Stream {
    fn push(&mut self, input: &[u8], is_last: bool) -> Result<Vec<u8>, String>;
}

thread_local! {
    /// By the names that JavaScript has given them.
    static STREAMS: RefCell<BTreeMap<Vec<u8>, Box<dyn Stream>>> = const { RefCell::new(BTreeMap::new()) };
}

fn handle(operation: &str, arguments: &[&[u8]]) -> Result<Vec<u8>, String> {
    let text = String::from_utf8_lossy;
    match (operation, arguments) {
        ("host", [host]) => Ok(ascii_host(&text(host)).into()),
        ("unicode", [host]) => Ok(idna::domain_to_unicode(&ascii_host(&text(host))).0.into()),
        ("encoding", [label]) => {
            Ok(Encoding::for_label_no_replacement(label).map_or("", Encoding::name).into())
        }
        ("decoder", [id, label, fatal]) => {
            keep(id, decoder::Decoder::new(label, !fatal.is_empty())?)
        }
        ("compress", [id, format, level]) => {
            keep(id, flate::Compressor::new(format, &text(level))?)
        }
        ("decompress", [id, format, _]) => keep(id, flate::Decompressor::new(format)),
        ("push", [id, input, last]) => push(id, input, !last.is_empty()),
        ("drop", [id]) => {
            STREAMS.with_borrow_mut(|streams| streams.remove(*id));
            Ok(Vec::new())
        }
        _ => Err(format!("the library text has no operation {operation} with these arguments")),
    }
}

/// Empty if it is invalid.
fn ascii_host(host: &str) -> String {
    url::Host::parse(host).map(|host| host.to_string()).unwrap_or_default()
}

fn keep(id: &[u8], stream: impl Stream + 'static) -> Result<Vec<u8>, String> {
    STREAMS.with_borrow_mut(|streams| streams.insert(id.to_vec(), Box::new(stream)));
    Ok(Vec::new())
}

fn push(id: &[u8], input: &[u8], is_last: bool) -> Result<Vec<u8>, String> {
    STREAMS.with_borrow_mut(|streams| {
        let stream = streams
            .get_mut(id)
            .ok_or("this stream has ended, or began while the module was loaded; make a new one")?;
        let output = stream.push(input, is_last);
        if is_last {
            streams.remove(id);
        }
        output
    })
}

//! The custom section with static files: a head and then each file, as protobuf messages with their lengths.
//!
//! The files are no repeated field, so that a reader can stop at a limit before it has decoded them all.

use std::ops::Range;

use bytes::Bytes;
use prost::Message;
use prost::encoding::{decode_varint, encode_varint};

const NAME: &[u8] = b"stead:static";
const MODULE_HEADER_BYTES: usize = 8;
const CUSTOM: u8 = 0;

#[derive(Clone, PartialEq, Message)]
pub struct FolderHead {
    #[prost(string, tag = "1")]
    pub prefix: String,
    #[prost(string, optional, tag = "2")]
    pub fallback: Option<String>,
    /// The build's warnings, one a line. A deploy repeats them, because the build may have run elsewhere.
    #[prost(string, tag = "3")]
    pub warnings: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct PackedFile {
    /// Relative to the folder.
    #[prost(string, tag = "1")]
    pub path: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub content: Bytes,
    /// The build compresses, so that no node has to. The host never decompresses it.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub gzip: Option<Bytes>,
    #[prost(bool, tag = "4")]
    pub is_immutable: bool,
}

/// The bytes to append to a module.
pub fn section(prefix: &str, fallback: Option<&str>, files: Vec<PackedFile>) -> Vec<u8> {
    section_with_warnings(prefix, fallback, files, &[])
}

pub fn section_with_warnings(
    prefix: &str,
    fallback: Option<&str>,
    files: Vec<PackedFile>,
    warnings: &[String],
) -> Vec<u8> {
    let head = FolderHead {
        prefix: prefix.into(),
        fallback: fallback.map(str::to_owned),
        warnings: warnings.join("\n"),
    };
    let mut content = [&[NAME.len() as u8], NAME, &head.encode_length_delimited_to_vec()].concat();
    for file in files {
        content.extend(file.encode_length_delimited_to_vec());
    }
    let mut section = vec![CUSTOM];
    encode_varint(content.len() as u64, &mut section);
    section.append(&mut content);
    section
}

pub fn has_section(module: &[u8]) -> bool {
    find(module).is_some()
}

pub fn without_section(module: &Bytes) -> Bytes {
    match find(module) {
        None => module.clone(),
        Some((place, _)) if place.end == module.len() => module.slice(..place.start),
        Some((place, _)) => [&module[..place.start], &module[place.end..]].concat().into(),
    }
}

pub fn content(module: &[u8]) -> Option<&[u8]> {
    find(module).map(|(_, content)| content)
}

/// Takes a message from the content of a section.
pub fn next<M: Message + Default>(content: &mut &[u8]) -> Result<M, String> {
    let message = take(content).and_then(|bytes| M::decode(bytes).ok());
    message.ok_or_else(|| "they are damaged; build the module again".to_owned())
}

/// The place of the whole section, and its content. A malformed module has none, and the validator refuses it.
fn find(module: &[u8]) -> Option<(Range<usize>, &[u8])> {
    let mut rest = module.get(MODULE_HEADER_BYTES..).filter(|_| module.starts_with(b"\0asm"))?;
    loop {
        let start = module.len() - rest.len();
        let id = *rest.split_off_first()?;
        let mut content = take(&mut rest)?;
        if id == CUSTOM && take(&mut content)? == NAME {
            return Some((start..module.len() - rest.len(), content));
        }
    }
}

/// Takes a length and so many bytes. WebAssembly and protobuf write lengths alike.
fn take<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
    rest.split_off(..length)
}

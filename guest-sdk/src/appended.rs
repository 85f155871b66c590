//! The fields of a view's row with `(stead.child_table) = APPEND`, which the view's code always gets empty.

use miniz_oxide::inflate::decompress_to_vec;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{Message, Name};

/// Of `stead.ChildTable`.
const APPEND: i32 = 2;

// The parts of `google/protobuf/descriptor.proto` that lead to the option, which `prost_types` would drop.

#[derive(Clone, PartialEq, Message)]
struct FileSet {
    #[prost(message, repeated, tag = "1")]
    files: Vec<File>,
}

#[derive(Clone, PartialEq, Message)]
struct File {
    #[prost(string, tag = "2")]
    package: String,
    #[prost(message, repeated, tag = "4")]
    messages: Vec<MessageType>,
}

#[derive(Clone, PartialEq, Message)]
struct MessageType {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    fields: Vec<Field>,
    #[prost(message, repeated, tag = "3")]
    nested: Vec<MessageType>,
}

#[derive(Clone, PartialEq, Message)]
struct Field {
    #[prost(uint32, tag = "3")]
    number: u32,
    #[prost(message, optional, tag = "8")]
    options: Option<FieldOptions>,
}

#[derive(Clone, PartialEq, Message)]
struct FieldOptions {
    #[prost(int32, tag = "50832")]
    child_table: i32,
}

/// The numbers of such fields in `R`. If the deflated descriptors are damaged, the host reports that.
pub fn fields_of<R: Name>(descriptors: &[u8]) -> Vec<u32> {
    let set = decompress_to_vec(descriptors).unwrap_or_default();
    let set = FileSet::decode(&*set).unwrap_or_default();
    let name = R::full_name();
    let row = set.files.iter().find_map(|file| match file.package.as_str() {
        "" => find(&file.messages, &name),
        package => find(&file.messages, name.strip_prefix(package)?.strip_prefix('.')?),
    });
    let is_appended = |it: &&Field| it.options.as_ref().is_some_and(|it| it.child_table == APPEND);
    row.into_iter().flat_map(|row| &row.fields).filter(is_appended).map(|it| it.number).collect()
}

fn find<'m>(messages: &'m [MessageType], path: &str) -> Option<&'m MessageType> {
    match path.split_once('.') {
        None => messages.iter().find(|it| it.name == path),
        Some((outer, inner)) => find(&find(messages, outer)?.nested, inner),
    }
}

/// The elements that earlier events have appended, encoded.
pub struct AppendedElements<'f> {
    fields: &'f [u32],
    encoded: Vec<u8>,
}

impl<'f> AppendedElements<'f> {
    pub fn new(fields: &'f [u32]) -> Self {
        Self { fields, encoded: Vec::new() }
    }

    /// Empties the row's fields. Without a row, the elements go too.
    pub fn take_from<R: Message + Default>(&mut self, row: Option<&mut R>) {
        let Some(row) = row.filter(|_| !self.fields.is_empty()) else {
            self.encoded.clear();
            return;
        };
        let (whole, mut kept) = (row.encode_to_vec(), Vec::new());
        let mut rest = &whole[..];
        while !rest.is_empty() {
            let from = rest;
            let (number, kind) = decode_key(&mut rest).expect(DECODES);
            skip_field(kind, number, &mut rest, DecodeContext::default()).expect(DECODES);
            let into = if self.fields.contains(&number) { &mut self.encoded } else { &mut kept };
            into.extend_from_slice(&from[..from.len() - rest.len()]);
        }
        *row = R::decode(&*kept).expect(DECODES);
    }

    /// Puts them before those that the row has.
    pub fn put_into<R: Message + Default>(mut self, row: R) -> R {
        if self.encoded.is_empty() {
            return row;
        }
        self.encoded.extend(row.encode_to_vec());
        R::decode(&*self.encoded).expect(DECODES)
    }
}

const DECODES: &str = "a row decodes after it was encoded";

//! Under test, fills fields of a connection's opening into its later messages. As on a host, they are put before the
//! message, because in protobuf the last value of a field counts.

use prost::encoding::{self, DecodeContext, decode_key, decode_varint, skip_field};

#[derive(Clone, Default)]
pub(crate) struct LastingValues {
    key_fields: &'static [&'static [u32]],
    encoded: Vec<u8>,
}

impl LastingValues {
    pub fn of(
        opening: &[u8],
        key_fields: &'static [&'static [u32]],
        checked_fields: &[&[u32]],
    ) -> Self {
        let mut encoded = Vec::new();
        for path in key_fields.iter().chain(checked_fields) {
            encoded.extend(only_field(opening, path).unwrap_or_default());
        }
        Self { key_fields, encoded }
    }

    #[track_caller]
    pub fn fill(&self, message: &[u8]) -> Vec<u8> {
        let filled = [self.encoded.as_slice(), message].concat();
        for path in self.key_fields {
            let is_same = only_field(&filled, path) == only_field(&self.encoded, path);
            assert!(
                is_same,
                "the message names another entity than the opening; leave the key out"
            );
        }
        filled
    }
}

/// A message that has only the last value of this field.
fn only_field(mut message: &[u8], path: &[u32]) -> Option<Vec<u8>> {
    let (wanted, inner_path) = path.split_first()?;
    let mut found = None;
    while !message.is_empty() {
        let field = message;
        let (number, wire_type) = decode_key(&mut message).ok()?;
        let mut value = message;
        skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?;
        if number != *wanted {
            continue;
        }
        if inner_path.is_empty() {
            found = Some(field[..field.len() - message.len()].to_vec());
            continue;
        }
        let length = decode_varint(&mut value).ok()? as usize;
        if let Some(inner) = only_field(value.get(..length)?, inner_path) {
            let mut outer = Vec::new();
            encoding::bytes::encode(number, &inner, &mut outer);
            found = Some(outer);
        }
    }
    found
}

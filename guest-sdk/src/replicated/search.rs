//! Finds the other encodings of a key without reading all keys. TypeScript and Python have the same search.
//!
//! Older SDKs stored fields and the entries of maps in other orders, and wrote some defaults. Each such encoding is a
//! sequence of known parts: fields of the key at any depth, defaults, -0.0, and tags of nested messages with any length.
//! The host lists keys in the order of their bytes. So the search reads one key, computes the lowest such sequence
//! after it, and continues there.
//!
//! The search has no schema, so it may take a text for a message. That only adds candidates, which the caller decodes.

use std::collections::BTreeSet;

use prost::encoding::{DecodeContext, WireType, decode_key, skip_field};

/// prost decodes no deeper message.
const DEPTH_MAX: usize = 100;
/// Each step copies the stored key. A key that needs more is a candidate, because decoding it costs less.
const STEPS_MAX: usize = 256;
/// Longer than any number. One in 128 large numbers begins with 0xff, and the search must skip those too.
const PADDING: [u8; 16] = [0xff; 16];

/// The parts of which every encoding of one key consists.
pub(super) struct Search {
    /// Sorted.
    parts: Vec<Vec<u8>>,
    lengths: BTreeSet<usize>,
    message_tags: BTreeSet<Vec<u8>>,
}

impl Search {
    pub(super) fn new(key: &[u8]) -> Self {
        let mut search =
            Self { parts: defaults(), lengths: BTreeSet::new(), message_tags: BTreeSet::new() };
        search.add_message(key, 0);
        search.parts.sort_unstable();
        search.lengths.extend(search.parts.iter().map(Vec::len));
        search
    }

    /// The stored keys that consist of these parts.
    pub(super) fn candidates(
        &self,
        mut next_key: impl FnMut(Option<&[u8]>) -> Option<Vec<u8>>,
    ) -> Vec<Vec<u8>> {
        let mut found = Vec::new();
        let mut after: Option<Vec<u8>> = None;
        while let Some(stored) = next_key(after.as_deref()) {
            let (is_candidate, bound) = self.examine(&stored);
            if is_candidate {
                found.push(stored.clone());
            }
            let Some(bound) = bound else { break };
            after = Some(stored.max(shortly_before(bound)));
        }
        found
    }

    /// Returns whether the data can be a message.
    fn add_message(&mut self, data: &[u8], depth: usize) -> bool {
        let Some(fields) = fields_of(data) else { return false };
        let mut is_flat = true;
        for field in &fields {
            if field[0] & 7 != WireType::LengthDelimited as u8 || depth >= DEPTH_MAX {
                continue;
            }
            let tag_end = varint_end(field, 0);
            if self.add_message(&field[varint_end(field, tag_end)..], depth + 1) {
                self.message_tags.insert(field[..tag_end].to_vec());
                is_flat = false;
            }
        }
        let is_entry = fields.iter().map(|field| field[0] >> 3).eq([1u8, 2]);
        if is_flat && depth > 0 && is_entry {
            // The two stay together, or every other pairing of a map's keys and values would be a candidate.
            self.parts.push(data.to_vec());
            self.parts.push([fields[1], fields[0]].concat());
        } else {
            self.parts.extend(fields.iter().map(|field| field.to_vec()));
        }
        true
    }

    /// Whether a key consists of the parts, and a lower bound for the next one that does.
    fn examine(&self, stored: &[u8]) -> (bool, Option<Vec<u8>>) {
        let mut bound: Option<Vec<u8>> = None;
        let mut propose = |kept: usize, then: &[u8]| {
            let next = [&stored[..kept], then].concat();
            if bound.as_ref().is_none_or(|lowest| next < *lowest) {
                bound = Some(next);
            }
        };
        let mut is_candidate = false;
        let mut starts = BTreeSet::from([0usize]);
        let mut steps = 0;
        while let Some(at) = starts.pop_first() {
            steps += 1;
            if steps > STEPS_MAX {
                return (true, Some(stored.to_vec()));
            }
            let rest = &stored[at..];
            is_candidate |= rest.is_empty();
            for &length in self.lengths.range(..=rest.len()) {
                if self.parts.binary_search_by(|part| part.as_slice().cmp(&rest[..length])).is_ok()
                {
                    starts.insert(at + length);
                }
            }
            let greater = self.parts.partition_point(|part| part.as_slice() <= rest);
            if let Some(part) = self.parts.get(greater) {
                propose(at, part);
            }
            let (length, next_zero) = negative_zero(rest);
            if let Some(length) = length {
                starts.insert(at + length);
            }
            if let Some(next) = next_zero {
                propose(at, &next);
            }
            for tag in &self.message_tags {
                if tag.as_slice() > rest {
                    propose(at, tag);
                } else if rest.starts_with(tag) {
                    let end = varint_end(stored, at + tag.len());
                    if end > stored.len() {
                        propose(stored.len(), &[]);
                        continue;
                    }
                    starts.insert(end);
                    propose(end - 1, &[stored[end - 1] + 1]);
                }
            }
        }
        (is_candidate, bound)
    }
}

/// Older SDKs wrote the default key and value of a map's entry.
fn defaults() -> Vec<Vec<u8>> {
    let sizes = [
        (WireType::Varint, 1),
        (WireType::SixtyFourBit, 8),
        (WireType::LengthDelimited, 1),
        (WireType::ThirtyTwoBit, 4),
    ];
    let mut fields = Vec::new();
    for number in [1u8, 2] {
        for (wire, size) in sizes {
            let mut field = vec![0u8; 1 + size];
            field[0] = (number << 3) | wire as u8;
            fields.push(field);
        }
    }
    fields
}

/// The length of a field with -0.0 that begins here, and a lower bound for the next such field.
fn negative_zero(rest: &[u8]) -> (Option<usize>, Option<Vec<u8>>) {
    let first = rest.first().copied().unwrap_or(0);
    let Some(value) = negative_zero_for(first) else {
        let tag = (first..=u8::MAX).find(|tag| negative_zero_for(*tag).is_some());
        return (None, tag.map(|tag| vec![tag]));
    };
    let Some(tag) = rest.get(..varint_end(rest, 0)) else { return (None, Some(rest.to_vec())) };
    let field = [tag, value].concat();
    if field.as_slice() > rest {
        return (None, Some(field));
    }
    let mut next = tag.to_vec();
    next[tag.len() - 1] += 1;
    (rest.starts_with(&field).then_some(field.len()), Some(next))
}

fn negative_zero_for(tag: u8) -> Option<&'static [u8]> {
    match WireType::try_from(u64::from(tag & 7)) {
        Ok(WireType::SixtyFourBit) => Some(&[0, 0, 0, 0, 0, 0, 0, 0x80]),
        Ok(WireType::ThirtyTwoBit) => Some(&[0, 0, 0, 0x80]),
        _ => None,
    }
}

fn fields_of(mut data: &[u8]) -> Option<Vec<&[u8]>> {
    let mut fields = Vec::new();
    while !data.is_empty() {
        let start = data;
        let (number, wire) = decode_key(&mut data).ok()?;
        skip_field(wire, number, &mut data, DecodeContext::default()).ok()?;
        fields.push(&start[..start.len() - data.len()]);
    }
    Some(fields)
}

/// The result is beyond the data if they end within the number.
fn varint_end(data: &[u8], at: usize) -> usize {
    at + data[at..].iter().take_while(|byte| **byte >= 0x80).count() + 1
}

/// The host lists the keys after a given one, but the bound itself may be stored.
fn shortly_before(mut bound: Vec<u8>) -> Vec<u8> {
    if let Some(last @ 1..) = bound.pop() {
        bound.push(last - 1);
        bound.extend(PADDING);
    }
    bound
}

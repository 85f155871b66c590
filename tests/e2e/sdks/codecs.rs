//! The codecs of TypeScript and Python against prost, with seeded messages in every valid encoding: fields in any order
//! and several times, lists packed or not, numbers with spare bytes, map entries without key or value, unknown fields.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use prost::encoding::encode_varint;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor};

const CASES: usize = 200;
const KEYS: &str =
    "string bool int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64";
const TEXTS: [&str; 6] = ["", "a", "ab", "\u{feff}süß\0", "\u{ffee}", "🫖"];
const NUMBERS: [u64; 8] = [0, 1, 127, 128, 1 << 31, (1 << 32) + 5, 1 << 63, u64::MAX];
const FLOATS: [f64; 6] = [0.0, -0.0, 0.1, -1e30, f64::INFINITY, f64::NAN];

/// Each type alone, optional, in a list, in a map and in a oneof. The numbers are not in order.
fn source() -> String {
    let keys: Vec<_> = KEYS.split(' ').collect();
    let kinds = keys.iter().chain(&["bytes", "float", "double", "Colour", "Thing", "Thing"]);
    let (mut fields, mut members) = (String::new(), String::new());
    for ((at, kind), key) in (1..).zip(kinds).zip(keys.iter().cycle()) {
        let [a, b, c, d, e] = [0, 1, 2, 3, 4].map(|form| at * 5 + form);
        writeln!(fields, "{kind} one{at} = {d}; optional {kind} maybe{at} = {b};").unwrap();
        writeln!(fields, "repeated {kind} many{at} = {c}; map<{key}, {kind}> by{at} = {a};")
            .unwrap();
        writeln!(members, "{kind} either{at} = {e};").unwrap();
    }
    format!(
        "syntax = 'proto3'; enum Colour {{ NONE = 0; RED = -1; }}
         message Thing {{ {fields} oneof choice {{ {members} }} Thing far = 536870911; }}"
    )
}

struct Writer(u64);

impl Writer {
    fn below(&mut self, end: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    fn varint(&mut self, value: u64, to: &mut Vec<u8>) {
        encode_varint(value, to);
        if value < 1 << 21 && self.below(8) == 0 {
            *to.last_mut().unwrap() |= 0x80;
            to.push(0);
        }
    }

    fn sized(&mut self, bytes: &[u8], to: &mut Vec<u8>) -> u64 {
        self.varint(bytes.len() as u64, to);
        to.extend(bytes);
        2
    }

    /// Returns the wire type.
    fn value(&mut self, kind: &Kind, depth: usize, to: &mut Vec<u8>) -> u64 {
        let (number, float) =
            (NUMBERS[self.below(NUMBERS.len())], FLOATS[self.below(FLOATS.len())]);
        let (bytes, wire_type) = match kind {
            Kind::Message(inner) => (self.message(inner, depth + 1), 2),
            Kind::String | Kind::Bytes => (TEXTS[self.below(TEXTS.len())].into(), 2),
            Kind::Double => (float.to_le_bytes().into(), 1),
            Kind::Float => ((float as f32).to_le_bytes().into(), 5),
            Kind::Fixed64 | Kind::Sfixed64 => (number.to_le_bytes().into(), 1),
            Kind::Fixed32 | Kind::Sfixed32 => ((number as u32).to_le_bytes().into(), 5),
            _ => (Vec::new(), 0),
        };
        match wire_type {
            0 => self.varint(number, to),
            2 => _ = self.sized(&bytes, to),
            _ => to.extend(bytes),
        }
        wire_type
    }

    fn message(&mut self, of: &MessageDescriptor, depth: usize) -> Vec<u8> {
        let fields: Vec<_> = of.fields().collect();
        // A few fields, so that they come again. The last ones are messages.
        let pick = |at| {
            fields.len() - 1 - self.below(if at < 2 { fields.len().min(12) } else { fields.len() })
        };
        let chosen: Vec<_> = (0..6).map(pick).collect();
        let mut message = Vec::new();
        for _ in 0..self.below([30, 8, 4, 3, 1][depth]) {
            let (field, mut value) = (&fields[chosen[self.below(chosen.len())]], Vec::new());
            let mut wire_type = self.value(&field.kind(), depth, &mut value);
            if field.is_list() && wire_type != 2 && self.below(2) == 0 {
                let packed = std::mem::take(&mut value).repeat(self.below(3));
                wire_type = self.sized(&packed, &mut value);
            }
            self.varint(u64::from(field.number()) << 3 | wire_type, &mut message);
            message.extend(value);
            if self.below(8) == 0 {
                // The unknown group 3, with a field of each wire type.
                message.extend(b"\x1b\x08\x01\x0a\x01x\x0d1234\x0912345678\x1c");
            }
        }
        message
    }
}

fn lines(command: &mut Command) -> Vec<Vec<String>> {
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.split(',').map(str::to_owned).collect()).collect()
}

#[test]
fn the_sdks_read_every_encoding_as_prost_does_and_agree_on_one() {
    let (folder, tests) = (tempfile::tempdir().unwrap(), Path::new(env!("CARGO_MANIFEST_DIR")));
    let folder = folder.path();
    fs::write(folder.join("every.proto"), source()).unwrap();
    let mut compiler = protox::Compiler::new([folder]).unwrap();
    compiler.open_file("every.proto").unwrap();
    fs::write(folder.join("descriptors"), compiler.encode_file_descriptor_set()).unwrap();
    let thing = compiler.descriptor_pool().get_message_by_name("Thing").unwrap();

    let mut writer = Writer(1);
    let hex = |bytes: Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let cases: Vec<_> = (0..CASES).map(|_| hex(writer.message(&thing, 0))).collect();
    fs::write(folder.join("cases"), cases.join("\n")).unwrap();
    stead_tests::files::prepare("typescript");
    let typescript =
        lines(Command::new("node").arg(tests.join("support/clients/codecs.mjs")).arg(folder));
    let mut python = Command::new("python3");
    python.env("PYTHONPATH", tests.join("../guest-sdk/python/src"));
    let python = lines(python.arg(tests.join("support/clients/codecs_python.py")).arg(folder));

    // JSON has no unknown fields, and its NaN equals itself.
    let read = |hex: &str| {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Vec<_> = (0..hex.len()).step_by(2).map(byte).collect();
        serde_json::to_value(DynamicMessage::decode(thing.clone(), &*bytes).unwrap()).unwrap()
    };
    for (at, case) in cases.iter().enumerate() {
        let [node, engine, canonical] = &typescript[at][..] else { panic!("{:?}", typescript[at]) };
        for (name, written) in [
            ("Node", node),
            ("the engine", engine),
            ("Python", &python[at][0]),
            ("a set", canonical),
        ] {
            assert_eq!(read(written), read(case), "{name} reads {case}");
        }
        assert_eq!(canonical, &python[at][1], "the canonical encodings of {case}");
    }
}

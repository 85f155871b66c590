//! Reads files into requests, without a host.

mod exports;
mod guesses;

use std::sync::LazyLock;

use clap::Parser;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use serde_json::Value;

use crate::args::BulkArgs;
use crate::bulk::form::{InputLine, RequestForm};
use crate::bulk::input::BulkInput;
use crate::failed::Failed;
use stead_codec::transcode;

const PROTO: &str = r#"
    syntax = "proto3";
    package test;
    import "google/protobuf/duration.proto";
    import "google/protobuf/struct.proto";
    import "google/protobuf/timestamp.proto";
    import "google/protobuf/wrappers.proto";
    import "stead/options.proto";
    message Item {
      string id = 1 [(stead.entity_key) = true];
      optional string name = 2;
      optional double price = 3;
      int64 count = 4;
      repeated string tags = 5;
      repeated int64 sizes = 6;
      google.protobuf.Timestamp added = 7;
      google.protobuf.Duration wait = 8;
      bool sold = 9;
      optional bytes data = 10;
      Shade shade = 11;
      oneof owner { Account buyer = 12; Account seller = 13; }
      google.protobuf.StringValue note = 14;
      google.protobuf.Struct more = 15;
    }
    enum Shade { LIGHT = 0; DARK = 1; }
    message Account { int64 number = 1 [(stead.entity_key) = true]; string name = 2; google.protobuf.Timestamp since = 3; }
    message Blobs { string id = 1 [(stead.entity_key) = true]; repeated bytes all = 2; map<string, Item> named = 3; }
    message Opening { Account account = 1; }
"#;

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("test.proto"), PROTO).unwrap();
    DescriptorPool::decode(&stead_build::describe(folder.path()).unwrap()[..]).unwrap()
});

#[derive(Parser)]
struct TypedBulkArgs {
    #[command(flatten)]
    args: BulkArgs,
}

/// The outcome of reading a file.
struct ReadFile {
    message: MessageDescriptor,
    lines: Result<Vec<InputLine>, Failed>,
    /// The file of rejected lines, if every line of the CSV were rejected.
    rejected: String,
    warnings: Vec<String>,
}

fn items(text: &str, options: &[&str]) -> ReadFile {
    read("Item", text, options)
}

fn read(message: &str, text: &str, options: &[&str]) -> ReadFile {
    let message = POOL.get_message_by_name(&format!("test.{message}")).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let args = TypedBulkArgs::parse_from([&["bulk", "S/M", "file"], options].concat()).args;
    let form = RequestForm::new(message.clone(), true, &args).unwrap();
    let mut rejected = String::new();
    let input = BulkInput::of_file(file.path(), &args, &form);
    let warnings = input.iter().flat_map(BulkInput::warnings).cloned().collect();
    let lines = input.and_then(|input| match input {
        BulkInput::Csv(mut sheet) => {
            let separator = sheet.written_separator;
            rejected = format!("\u{feff}_line{separator}{}\r\n", sheet.written_header());
            let mut lines = Vec::new();
            while let Some(line) = sheet.next(&form)? {
                rejected += &format!("{}{separator}{}\r\n", line.number, line.text);
                lines.push(line);
            }
            Ok(lines)
        }
        BulkInput::JsonLines(mut file) => {
            std::iter::from_fn(|| file.next(&form).transpose()).collect()
        }
        BulkInput::Query(..) | BulkInput::Entities(..) => panic!("it is a file"),
    });
    ReadFile { message, lines, rejected, warnings }
}

impl ReadFile {
    #[track_caller]
    fn has(&self, requests: &[Value]) {
        let shown = |request| {
            String::from_utf8(transcode::to_json(&self.message, request).unwrap()).unwrap()
        };
        let mut found = Vec::new();
        for line in self.lines.as_ref().unwrap() {
            found.push(shown(line.request.clone().unwrap().into()));
        }
        let meant = |request: &Value| {
            shown(transcode::to_proto(&self.message, request.to_string().as_bytes()).unwrap())
        };
        assert_eq!(found, requests.iter().map(meant).collect::<Vec<_>>());
    }

    /// The first line is rejected.
    #[track_caller]
    fn rejects(&self, words: &str) {
        let line = &self.lines.as_ref().unwrap()[0];
        let reason = line.request.as_ref().expect_err(&line.text);
        assert!(reason.contains(words), "{reason}");
    }

    #[track_caller]
    fn is_refused(&self, words: &str) {
        let Err(failed) = &self.lines else { panic!("it is accepted: {}", self.rejected) };
        assert!(failed.message.contains(words), "{}", failed.message);
    }
}

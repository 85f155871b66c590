//! Files that `stead sql` has written.

use serde_json::{Value, json};
use stead_tests::eventually::becomes;
use stead_tests::{Host, cli};

use super::{bulk, command, write};

#[tokio::test]
async fn an_export_is_imported_unchanged_without_an_option() {
    let host = Host::with_guest("queries").await;
    let texts = [" a\r\n\u{feff}b ", "#N/A", "'98", "'=1", "=1", "NULL", "Total", r"\N", "id"];
    let lots =
        texts.map(|text| json!({"id": text, "title": text, "tags": [], "endsAtSeconds": "0"}));
    write(&host, "in.jsonl", lots.each_ref().map(Value::to_string).join("\n"));
    bulk(&host, "Lot/Offer in.jsonl").await.ok();
    for file in ["out.csv", "out.jsonl"] {
        let export = async || {
            let mut export = command(&host, &format!("sql --out {file}"));
            let ended = cli::run(export.arg("SELECT id, title FROM lots ORDER BY id")).await;
            ended.code == 0 && ended.json()["rows"] == lots.len()
        };
        becomes("a whole export", true, export).await;
        let report = bulk(&host, &format!("Lot/Offer {file} --dry-run")).await.ok().json();
        assert_eq!(report["requests"], json!(lots));
    }
}

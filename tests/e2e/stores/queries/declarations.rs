//! What a build and a deploy say about queries.

use stead_tests::cli::stead;
use stead_tests::{Host, files};

use super::lots::{self, GUEST};

const PROTO: &str = r#"
syntax = "proto3";
package app;
import "stead/options.proto";

message Row { string id = 1; }
message Rows { repeated Row rows = 1; }
message Nothing {}

service Things {
  option (stead.table) = {row: "Row"};
  rpc Right(Nothing) returns (Rows) { option (stead.query) = "SELECT id FROM things"; }
  rpc OfHost(Nothing) returns (Rows) { option (stead.query) = "SELECT id FROM journal"; }
  rpc OfTables(Nothing) returns (Rows) { option (stead.query) = "SELECT id FROM stead_name"; }
  rpc OfNoView(Nothing) returns (Rows) {
    option (stead.query) = "SELECT t.id FROM things t\n  JOIN thing o ON o.id = t.id";
  }
}
"#;

const SOURCE: &str = r#"
import { view } from "@stead/sdk";
import { Row, Things } from "./gen/app.js";

export default view({ service: Things, journal: "thing", events: [Row], row: Row, update: (id) => ({ id }) });
"#;

#[track_caller]
fn names_each_fault(said: &str) {
    for (method, place, table) in [
        ("OfHost", "line 1, column 16", "journal"),
        ("OfTables", "line 1, column 16", "stead_name"),
        ("OfNoView", "line 2, column 8", "thing"),
    ] {
        let fault = format!(
            "app.Things.{method}: in its (stead.query), {place}: no view has a table {table}"
        );
        assert!(said.contains(&fault), "{fault:?} is missing in:\n{said}");
    }
    assert!(!said.contains("Things.Right"), "{said}");
}

#[tokio::test]
async fn a_query_of_a_table_that_no_view_has_is_neither_built_nor_deployed() {
    let project = files::script_project(PROTO, SOURCE);
    let (dir, file) = (project.path(), project.path().join("app.wasm"));
    let [dir, out] = [dir, &file].map(|path| path.to_str().expect("a path"));
    let built = stead(&["build", dir, "--out", out]).await;
    assert_ne!(built.code, 0, "{}", built.stderr);
    names_each_fault(&built.stderr);

    // The check follows the build, so the component is there. This way no command line checks it.
    let host = Host::start().await;
    let mut answer = host.upload_bytes(std::fs::read(&file).expect("a component")).await;
    if answer.status.is_success() {
        answer =
            host.deploy_digest(answer.json()["digest"].as_str().expect("a digest"), true).await;
    }
    names_each_fault(&answer.refused(400, "invalid_argument"));
}

#[tokio::test]
async fn a_plan_names_the_queries_that_read_a_whole_table() {
    let (host, file) = (Host::start().await, files::guest(GUEST).display().to_string());
    let planned = host.stead(&["deploy", &file, "--plan"]).await.ok();
    let said = planned.stdout + &planned.stderr;
    let warning = |method| format!("queries.Listing.{method} gets slower as its view grows");
    let reason = "it reads all rows of lots_bids, because it computes totals";
    assert!(said.contains(&format!("{}: {reason}", warning("CountBids"))), "{said}");
    for method in ["Search", "Tagged", "Mine", "WatchTop"] {
        assert!(!said.contains(&warning(method)), "{said}");
    }
}

#[tokio::test]
async fn a_plan_names_a_view_that_cannot_keep_its_table() {
    let host = Host::with_guest(GUEST).await;
    for (variant, words) in [("next", "is rebuilt from its events"), ("wider", "gets a new table")]
    {
        let file = lots::variant(variant);
        let planned =
            host.stead(&["deploy", &file.path().display().to_string(), "--plan"]).await.ok();
        let said = planned.stdout + &planned.stderr;
        assert!(said.contains(&format!("queries.Listing {words}")), "{said}");
    }
}

#[tokio::test]
async fn a_query_drops_a_claim_only_with_permission() {
    let host = Host::start().await;
    let right = &PROTO[..PROTO.find("  rpc OfHost").expect("a method")];
    let deploy = async |condition: &str| {
        let proto = right.replace("FROM things", &format!("FROM things {condition}")) + "}";
        let project = files::script_project(&proto, SOURCE);
        let (dir, file) = (project.path(), project.path().join("app.wasm"));
        let [dir, out] = [dir, &file].map(|path| path.to_str().expect("a path"));
        stead(&["build", dir, "--out", out, "--no-check"]).await.ok();
        host.stead(&["deploy", out]).await
    };
    deploy("WHERE id = claim('org')").await.ok();
    let refused = deploy("").await;
    let said = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    let words = "the query of app.Things.Right no longer uses the claim org";
    assert!(
        refused.code != 0 && said.contains(words) && said.contains("access-loosened"),
        "{said}"
    );
}

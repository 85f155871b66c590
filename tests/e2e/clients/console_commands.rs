//! The commands that the console offers to copy, in a real shell.

use crate::node::terminal::{CONTROLS, assert_printable, paste};
use serde_json::json;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::cli::run;
use stead_tests::{Host, files};
use tokio::process::Command;

#[tokio::test]
async fn the_commands_of_the_console_work_for_every_id() {
    let host = Host::with_guest(GUEST).await;
    let ids = [
        "Ada (work)",
        "it's $(id) `id` !x",
        ".",
        "..",
        "a/b?c#d",
        "*~[1-2]{a,b}",
        "100%",
        "a:b",
        CONTROLS,
    ];
    for (method, more) in [("AddItem", json!({"quantity": 1})), ("GetCart", json!({}))] {
        let request = |id: &str| {
            let mut request = more.clone();
            request["userId"] = id.into();
            if method == "AddItem" {
                request["productId"] = id.into();
            }
            request.to_string()
        };
        let mut node = Command::new(files::program("node"));
        node.arg(files::source("tests/support/clients/console_commands.mjs"));
        node.args([host.admin.base(), host.services.base(), SERVICE, method])
            .args(ids.map(request));
        let shown = run(&mut node).await.ok().json();
        for (at, id) in ids.iter().enumerate() {
            for command in
                ["curl", "stead"].map(|tool| shown[at][tool].as_str().expect("a command"))
            {
                assert_printable(command);
                let reply = paste(command).await.json();
                if method == "GetCart" {
                    assert_eq!(
                        reply["items"],
                        json!([{"productId": id, "name": "", "quantity": 2}])
                    );
                }
            }
        }
    }
}

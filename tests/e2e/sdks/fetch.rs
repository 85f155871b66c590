//! `ctx.fetch` of the SDKs for JavaScript and Python, in modules that a host runs.

use std::path::Path;

use serde_json::json;
use stead_tests::cli::run;
use stead_tests::files;
use tokio::process::Command;

use crate::node::outgoing::options;
use crate::node::outgoing::servers::{Server, gzip, response};

const PROTO: &str = r#"syntax = "proto3";
message Value { string text = 1; }
service App { rpc Run(Value) returns (Value); }
"#;

const JAVASCRIPT: &str = r#"import { action } from "@stead/sdk";
import { App } from "./gen/app.js";
export default action(class {
  async run(ctx, { text }) {
    const answer = await ctx.fetch(text, { method: "post" });
    const { headers } = answer;
    return { text: `${(await answer.json()).word} ${headers.get("Retry-After")} ${headers.get("etag") === undefined}` };
  }
}, { service: App });
"#;

const PYTHON: &str = r#"import json
from stead import Action
from .proto import app as api

class App(Action, api.App):
    def run_(self, ctx, request):
        answer = ctx.fetch(request.text, method="post")
        word, headers = json.loads(answer.text())["word"], answer.headers
        return api.Value(text=f"{word} {headers['Retry-After']} {'etag' not in headers}".lower())
"#;

const PYPROJECT: &str = "[project]\nname = \"shop\"\nversion = \"1\"\ndependencies = [\"stead\"]\n";

async fn fetches_as_a_browser(dir: &Path, sources: &[(&str, &str)], mut stead: Command) {
    for (name, text) in [sources, &[("proto/app.proto", PROTO)]].concat() {
        std::fs::create_dir_all(dir.join(name).parent().expect("a folder")).expect("a folder");
        std::fs::write(dir.join(name), text).expect("a file");
    }
    let headers = [("content-encoding", "gzip"), ("retry-after", "5")];
    let body = gzip("\u{feff}{\"word\":\"tea\"}".as_bytes());
    let server = Server::start(None, move |_, _| response(200, &headers, body.clone())).await;
    let host = options().start().await;
    stead.arg("deploy").arg(dir).args(["--allow", &server.origin]);
    run(stead.env("STEAD_ADMIN_URL", host.admin.base())).await.ok();

    let url = format!("{}/?q=green th\u{e9}", server.origin);
    let answer = host.services.post("/App/Run", &json!({"text": url})).await.ok();
    assert_eq!(answer["text"], "tea 5 true");
    let seen = server.last();
    assert_eq!(format!("{} {}", seen.head.method, seen.head.uri), "POST /?q=green%20th%C3%A9");
}

#[tokio::test]
async fn javascript_fetches_as_a_browser() {
    let dir = tempfile::tempdir().expect("a directory");
    let modules = files::typescript_sdk().join("node_modules");
    std::os::unix::fs::symlink(modules, dir.path().join("node_modules")).expect("a link");
    let sources =
        [("package.json", r#"{"name":"app","type":"module"}"#), ("src/index.js", JAVASCRIPT)];
    fetches_as_a_browser(dir.path(), &sources, Command::new(files::binary())).await;
}

#[tokio::test]
async fn python_fetches_as_a_browser() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut stead = Command::new(files::binary());
    stead.env("VIRTUAL_ENV", files::python_environment());
    stead.env("PYTHONPATH", files::source("guest-sdk/python/src"));
    let sources = [("pyproject.toml", PYPROJECT), ("src/shop/__init__.py", PYTHON)];
    fetches_as_a_browser(dir.path(), &sources, stead).await;
}

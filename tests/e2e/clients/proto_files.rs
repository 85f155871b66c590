//! A client that is generated from the .proto files of a deployment.

use crate::node::proto_files::walk;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::cli::run;
use stead_tests::{Host, files};
use tokio::process::Command;

#[tokio::test]
async fn buf_generates_a_client_from_the_files_of_what_is_deployed() {
    let host = Host::with_guest(GUEST).await;
    for guest in ["hot-items", "checkout"] {
        host.deploy(guest).await;
    }
    let dir = host.dir().join("proto");
    let folder = dir.to_string_lossy();
    let written = host.stead(&["services", "--proto", &folder, "--format", "json"]).await.ok();
    let written = written.json()["files"].to_string();
    for file in ["shoppingcart.proto", "google/api/http.proto", "hotitems.proto", "shop.proto"] {
        assert!(written.contains(file), "{file}: {written}");
    }
    assert!(!written.contains("google/protobuf") && !written.contains("stored"), "{written}");

    let plugin = files::clients().join("node_modules/.bin/protoc-gen-es");
    let plugin = std::fs::canonicalize(plugin).expect("protoc-gen-es");
    let settings = serde_json::json!({
        "version": "v2",
        "plugins": [{ "local": ["node", plugin], "out": "generated", "opt": "target=ts" }],
    });
    std::fs::write(host.dir().join("buf.gen.yaml"), settings.to_string()).expect("settings");
    let mut buf = Command::new(files::clients().join("node_modules/.bin/buf"));
    run(buf.args(["generate", "proto"]).current_dir(host.dir())).await.ok();

    let generated = |file: &str| {
        let found = walk(&host.dir().join("generated"));
        let found = found.iter().find(|path| path.ends_with(file)).expect(file).clone();
        std::fs::read_to_string(found).expect("a generated file")
    };
    assert!(generated("shoppingcart_pb.ts").contains(&format!("service {SERVICE}")));
    assert!(generated("hotitems_pb.ts").contains("A view of the items."));
    let stock = generated("shop_pb.ts");
    let rpc = |name: &str| stock.contains(&format!("rpc com.example.checkout.Stock.{name}"));
    assert!(rpc("Get") && !rpc("Reserve"), "Reserve is for functions only");
}

//! A new project in Go, on a machine that has no other tool.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use serde_json::json;
use stead_tests::cli::run;
use stead_tests::dev::Dev;
use stead_tests::files;
use tokio::process::Command;

use super::replace;

fn with_only_go(program: impl AsRef<OsStr>, dir: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(dir).env("PATH", files::go_programs()).env("STEAD_CACHE", files::cache());
    command.env_remove("STEAD_PACKAGES").env_remove("GOROOT");
    command
}

fn stead(dir: &Path) -> Command {
    with_only_go(files::binary(), dir)
}

#[tokio::test]
async fn a_new_project_passes_its_tests_and_is_served_in_another_checkout() {
    let parent = tempfile::tempdir().expect("a directory");
    run(stead(parent.path()).args(["new", "tea-shop", "--lang", "go"])).await.ok();
    let dir = parent.path().join("Ada's checkout");
    fs::rename(parent.path().join("tea-shop"), &dir).expect("the project is moved");
    fs::remove_dir_all(dir.join(".stead")).expect("git leaves it out");
    for file in
        ["go.mod", "go.sum", "main.go", "proto/tea_shop.proto", "sdk/stead-go/cmd/builder/wasi.wat"]
    {
        replace(&dir.join(file), "\n", "\r\n");
    }
    run(with_only_go("go", &dir).args(["test", "-vet=all", "./..."])).await.ok();

    let source = dir.join("main.go");
    replace(&source, "add.Quantity == 0", "add.Quantity == 0 || add.IsGift");
    replace(&source, "func main() {}", "func main() { println() }");
    let mut dev = Dev::start(stead(&dir), &dir, &[]);
    dev.says("Stead never calls main").await;
    assert!(dev.says("IsGift undefined").await.contains("main.go:"));
    replace(&dir.join("proto/tea_shop.proto"), "quantity = 3;", "quantity = 3; bool is_gift = 4;");
    let client = dev.client().await;
    let mut tea = json!({"item": "tea", "quantity": 2});
    assert_eq!(client.post("/tea-shop/ada/items", &tea).await.ok(), json!({"items": {"tea": 2}}));
    tea["isGift"] = json!(true);
    client.post("/tea-shop/ada/items", &tea).await.refused(400, "invalid_argument");
    dev.interrupt().await;

    fs::remove_dir_all(dir.join("sdk")).expect("the SDK is removed");
    let failed = run(stead(&dir).arg("build")).await;
    assert!(failed.stderr.contains("sdk/stead-go is missing"), "{failed:?}");
    let arguments = ["build", "--update-sdk", "--no-check", "--format", "json"];
    let printed = run(stead(&dir).args(arguments)).await.ok().stdout;
    let built: serde_json::Value = serde_json::from_str(&printed).expect("JSON");
    assert!(built["warnings"][0].to_string().contains("Stead never calls main"), "{built}");
}

#[tokio::test]
async fn without_go_a_project_is_created_and_its_build_says_where_to_get_go() {
    let parent = tempfile::tempdir().expect("a directory");
    for (arguments, code) in [(&["new", "cart", "--lang", "go"][..], 0), (&["build", "cart"], 1)] {
        let ended = run(stead(parent.path()).env("PATH", parent.path()).args(arguments)).await;
        assert_eq!(ended.code, code, "{ended:?}");
        assert!(ended.stderr.contains("go was not found; install Go from"), "{ended:?}");
    }
}

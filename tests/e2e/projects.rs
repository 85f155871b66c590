//! From `stead new` to a function that answers: what users do in their first minutes.

mod go;

use std::path::Path;

use serde_json::json;
use stead_tests::cli::{run, stead};
use stead_tests::dev::Dev;
use stead_tests::files::target_dir;
use stead_tests::{Host, files};
use tokio::process::Command;

/// Begins a Rust project.
///
/// Each test has a name of its own, because cargo writes the components into one folder.
pub async fn rust_project(parent: &Path, name: &str, flags: &[&str]) -> std::path::PathBuf {
    let dir = parent.join(name);
    let name = dir.display().to_string();
    stead(&[&["new", &name, "--lang", "rust"], flags].concat()).await.ok();
    // The versions that are compiled already.
    std::fs::copy(files::source("Cargo.lock"), dir.join("Cargo.lock")).expect("a lock file");
    dir
}

/// Builds in the folder of this repository, where most dependencies are compiled already.
pub fn stead_for_rust() -> Command {
    let mut command = Command::new(files::binary());
    command.env("CARGO_TARGET_DIR", target_dir()).env("STEAD_CACHE", files::cache());
    command
}

pub fn replace(file: &Path, from: &str, to: &str) {
    let text = std::fs::read_to_string(file).expect("a file");
    assert!(text.contains(from), "{} has no {from:?}", file.display());
    std::fs::write(file, text.replace(from, to)).expect("the file is written");
}

#[tokio::test]
async fn a_new_rust_project_passes_its_tests_and_can_be_deployed() {
    let parent = tempfile::tempdir().expect("a directory");
    let first = rust_project(parent.path(), "tea-2", &[]).await;
    let dir = parent.path().join("elsewhere");
    std::fs::rename(first, &dir).expect("the project is moved");
    let mut test = Command::new("cargo");
    test.arg("test").env("CARGO_TARGET_DIR", target_dir()).current_dir(&dir);
    test.env("STEAD_BINARY", files::binary()).env("STEAD_CACHE", files::cache());
    // The dependencies compile faster without debug information.
    test.env("CARGO_PROFILE_DEV_DEBUG", "false");
    run(&mut test).await.ok();

    let host = Host::start().await;
    let mut deploy = stead_for_rust();
    deploy.arg("deploy").current_dir(&dir);
    run(deploy.env("STEAD_ADMIN_URL", host.admin.base())).await.ok();
    let tea = json!({"item": "tea", "quantity": 2});
    host.services.post("/tea-2/ada/items", &tea).await.ok();
    assert_eq!(host.services.get("/tea-2/ada").await.ok(), json!({"items": {"tea": 2}}));
}

async fn dev_follows_the_settings_of_the_project(dev: &mut Dev, dir: &Path) {
    let reject = r#"if item == "?" { reject!(NotFound, "{}", ctx.setting("SHOP_NAME")?); }"#;
    replace(&dir.join("src/lib.rs"), "= command;", &format!("= command; {reject}"));
    let ask = async |dev: &mut Dev| {
        dev.client().await.post("/tea-shop/ada/items", &json!({"item": "?"})).await
    };
    assert!(ask(dev).await.refused(500, "internal").contains("there is no setting SHOP_NAME"));
    let save = |text: &str| {
        std::fs::write(dir.join(".draft"), text).expect("a draft");
        std::fs::rename(dir.join(".draft"), dir.join("stead.project.toml")).expect("the file");
    };
    save("[stages.dev]\nsetings.SHOP_NAME = 'Tea'");
    dev.says("did you mean settings?").await;
    save("[stages.dev]\nsettings.SHOP_NAME = 'Tea for two'");
    assert_eq!(ask(dev).await.refused(404, "not_found"), "Tea for two");
    save("");
    assert!(ask(dev).await.refused(500, "internal").contains("the module has none"));
}

/// Leaves the project as it was.
async fn dev_warns_where_a_deploy_would_warn_or_refuse(dev: &mut Dev, dir: &Path) {
    let proto = dir.join("proto/tea_shop.proto");
    let before = std::fs::read_to_string(&proto).expect("the .proto file");
    let save = |text: &str| {
        std::fs::write(dir.join(".draft"), text).expect("a draft");
        std::fs::rename(dir.join(".draft"), &proto).expect("the file");
    };
    save(&before.replace("quantity = 3", "quantity = 4").replace(r#", body: "*""#, ""));
    let broken = dev.says("(field-renumbered)").await;
    assert!(broken.starts_with("warning: ") && broken.contains("quantity"), "{broken}");
    assert!(dev.says("ignores the request's body").await.ends_with("can set item, quantity"));
    dev.says("`stead deploy` refuses it").await;
    let client = dev.client().await;
    client.post("/tea-shop/ada/items", &json!({"item": "tea", "quantity": 2})).await;
    assert!(dev.says("body was ignored").await.contains(r#"add body: "*""#));
    save(&before);
    dev.client().await;
}

#[tokio::test]
async fn dev_serves_a_project_and_its_changes() {
    let parent = tempfile::tempdir().expect("a directory");
    let dir = rust_project(parent.path(), "tea-shop", &[]).await;
    let source = dir.join("src/lib.rs");
    replace(&source, "= command;", r#"= command; stead_sdk::println!("adding {item}");"#);
    let only_a_timer = r#"if item == "later" {
        let look = api::TeaShopClient::get(GetTeaShop { id: "bob".into() });
        ctx.timer("look").after(std::time::Duration::from_secs(86_400)).command(look);
        return ctx.reply(TeaShopContents::default());
    }"#;
    replace(&source, "= command;", &format!("= command; {only_a_timer}"));
    let mut dev = Dev::start(stead_for_rust(), &dir, &[]);
    let client = dev.client().await;
    let example = dev.says("curl ").await;
    assert!(example.contains("/tea-shop/ada/items") && example.contains(r#""quantity":1"#));
    let tea = json!({"item": "tea", "quantity": 2});
    client.post("/tea-shop/ada/items", &tea).await.ok();
    dev.says("ada | adding tea").await;
    let call = dev.says("TeaShop/Add").await;
    assert!(call.contains("ada") && call.ends_with("ok"), "{call}");
    client.post("/tea-shop/ada/items", &json!({"item": ""})).await;
    assert!(dev.says("TeaShop/Add").await.contains("invalid_argument: name an item"));

    let first = std::fs::read(&source).expect("the source");
    dev_warns_where_a_deploy_would_warn_or_refuse(&mut dev, &dir).await;
    dev_follows_the_settings_of_the_project(&mut dev, &dir).await;
    replace(&source, "quantity == 0", "quantity == oops");
    dev.says("the code from before still serves").await;
    client.get("/tea-shop/ada").await.ok();
    // An entity without events must not end the check of what is stored.
    client.post("/tea-shop/bob/items", &json!({"item": "later"})).await.ok();
    // It cannot read the events of before. The edits arrive at once, or a second build would swallow `reset`.
    let draft = parent.path().join("draft");
    std::fs::copy(&source, &draft).expect("a copy");
    replace(&draft, "quantity == oops", "quantity == 0");
    replace(&draft, "Added(ItemAdded)", "Added(Items)");
    replace(&draft, "ctx.emit(ItemAdded { item, quantity });", "let _ = (item, quantity);");
    let apply =
        "MySampleEvent::Added(ItemAdded { item, quantity }) => {".replace("MySample", "TeaShop");
    replace(
        &draft,
        &apply,
        "TeaShopEvent::Added(_) => { let (item, quantity) = (String::new(), 1);",
    );
    replace(&draft, "use stored::{ItemAdded, Items};", "use stored::Items;");
    replace(&draft, "#[cfg(test)]\nmod tests;\n", "");
    std::fs::rename(&draft, &source).expect("the source");
    dev.says("cannot read what is stored").await;
    assert!(dev.says("tea-shop/ada").await.contains("ItemAdded"));
    dev.says("type `reset`").await;
    dev.type_line("reset");
    assert_eq!(dev.client().await.get("/tea-shop/ada").await.ok(), json!({"items": {}}));
    std::fs::write(&source, first).expect("the source");
    dev.client().await.post("/tea-shop/ada/items", &tea).await.ok();
    dev.interrupt().await;

    let mut dev = Dev::start(stead_for_rust(), &dir, &["--reset"]);
    let client = dev.client().await;
    assert_eq!(client.get("/tea-shop/ada").await.ok(), json!({"items": {}}));
    dev.interrupt().await;
    dev_has_tokens_and_the_settings_of_serve(&dir).await;
    dev_deploys_once_its_secrets_are_set(&dir).await;
}

async fn dev_has_tokens_and_the_settings_of_serve(dir: &Path) {
    let rule = r#"option (stead.allow) = {claims: [{name: "sub", equals_field: "id"}, {name: "roles", values: "staff"}]};"#;
    let (proto, route) = (dir.join("proto/tea_shop.proto"), "option (google.api.http) = {post");
    replace(&proto, route, &format!("{rule} {route}"));
    let mut command = stead_for_rust();
    command.env("STEAD_STORE", "of another host").env("STEAD_OPENAPI", "false");
    let mut dev = Dev::start(command, dir, &["--setting", "UNHEARD_OF=1"]);
    dev.says("ignores STEAD_STORE").await;
    dev.says("does not name the setting UNHEARD_OF").await;
    let client = dev.client().await;
    assert_eq!(client.get("/openapi.json").await.status, 404);
    run(Command::new("sh").args(["-c", &(dev.says("curl ").await + " --fail")])).await.ok();
    let (project, url) = (dir.display().to_string(), client.base().to_string());
    let token = async |user| {
        stead(&["token", user, "--claim=roles=cook", "--claim=roles=staff", "--project", &project])
            .await
    };
    let tea = r#"{"id": "bob", "item": "tea", "quantity": 1}"#;
    for (token, method, request, code) in [
        (token("bob").await.ok().stdout, "TeaShop/Add", tea, 0),
        (token("eve").await.ok().stdout, "TeaShop/Add", tea, 3),
        ("foreign".into(), "TeaShop/Add", tea, 3),
        ("foreign".into(), "TeaShop/Get", r#"{"id": "bob"}"#, 0),
    ] {
        let header = format!("authorization: Bearer {token}");
        let ended = stead(&["call", "--url", &url, method, request, "-H", &header]).await;
        assert_eq!(ended.code, code, "{method} {token}: {}", ended.stderr);
    }
    dev.interrupt().await;

    let parent = dir.parent().expect("a folder");
    std::fs::copy(dir.join(".stead/token-secret"), parent.join("key")).expect("a key");
    let mut command = stead_for_rust();
    command.current_dir(parent);
    let mut dev = Dev::start(command, dir, &["--jwt-keys", "secret:key"]);
    assert_eq!(dev.client().await.get("/tea-shop/ada").await.status, 401);
    assert!(dev.says("curl ").await.contains("$TOKEN"));
    assert_eq!(token("bob").await.code, 1);
    dev.interrupt().await;

    for flag in ["--brokers=nonsense://", "--log-filter=info", "--data=elsewhere"] {
        let ended = stead(&["dev", &project, "--reset", flag]).await;
        let name = flag.split('=').next().unwrap_or_default();
        assert!(ended.code == 2 && ended.stderr.contains(name), "{}", ended.stderr);
    }
    replace(&proto, rule, r#"option (stead.cron) = {expression: "at noon"};"#);
    let built = run(stead_for_rust().arg("build").arg(dir)).await;
    assert!(built.code == 3 && built.stderr.contains("at noon"), "{}", built.stderr);
}

/// Turns the project into an example that reads a secret.
async fn dev_deploys_once_its_secrets_are_set(dir: &Path) {
    std::fs::create_dir(dir.join("proto/bridge")).expect("a folder");
    for file in ["build.rs", "src/lib.rs", "proto/bridge/bridge.proto"] {
        let text = std::fs::read(files::source(&format!("examples/http-bridge/{file}")));
        std::fs::write(dir.join(file), text.expect("the example")).expect("a copy");
    }
    let flags = ["--reset", "--secret", "KEY", "--allow", "https://api.example"];
    let mut dev = Dev::start(stead_for_rust(), dir, &flags);
    let export = dev.says("export STEAD_URL=").await;
    let admin_url = export.split("STEAD_ADMIN_URL=").nth(1).expect("the admin port");
    dev.says("KEY").await;
    dev.says("waiting for a change").await;
    let value = std::fs::File::open(dir.join("build.rs")).expect("any text");
    let mut set = stead_for_rust();
    set.args(["secret", "set", "KEY", "--admin-url", admin_url]).stdin(value);
    assert!(set.status().await.expect("it runs").success());
    dev.says("the secrets changed").await;
    dev.client().await;
    dev.interrupt().await;
}

#[tokio::test]
async fn mistakes_with_projects_get_a_sentence() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().display().to_string();
    for (arguments, code, sentence) in [
        (&["new", "Tea Shop", "--lang", "ts"][..], 2, "use lower-case letters"),
        (&["new", &path, "--lang", "ts"], 2, "use lower-case letters"),
        (&["new", "tea-shop"], 2, "pass --lang ts"),
        (&["build", &path], 1, "no Cargo.toml, package.json, pyproject.toml or go.mod"),
        (&["dev", "nowhere"], 1, "there is no folder nowhere"),
        (&["token", "ada", "--claim", "staff"], 2, "write it as NAME=VALUE"),
        (&["generate", "nowhere"], 1, "there is no folder nowhere"),
    ] {
        let ended = stead(arguments).await;
        assert_eq!(ended.code, code, "{arguments:?}: {}", ended.stderr);
        assert!(ended.stderr.contains(sentence), "{arguments:?}: {}", ended.stderr);
    }
    for command in ["deploy", "verify"] {
        let ended = run(Command::new(files::binary()).arg(command).current_dir(dir.path())).await;
        assert!(ended.code == 2 && ended.stderr.contains("is no project"), "{}", ended.stderr);
    }
    std::fs::write(dir.path().join("package.json"), r#"{"dependencies":{"@stead/sdk":"1"}}"#)
        .expect("a manifest");
    let ended = stead(&["build", &path, "--format", "json"]).await;
    assert!(ended.stderr.contains("run `npm install`"), "{}", ended.stderr);
    assert_eq!(ended.stderr.lines().count(), 1, "{}", ended.stderr);
}

#[tokio::test]
async fn a_missing_node_or_python_is_named_with_where_to_get_it() {
    for (language, source) in [("ts", "nodejs.org"), ("python", "python.org")] {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = parent.path().join("cart");
        stead(&["new", &dir.display().to_string(), "--lang", language]).await.ok();
        let mut build = Command::new(files::binary());
        build.arg("build").arg(&dir).env("PATH", parent.path()).env_remove("VIRTUAL_ENV");
        let ended = run(&mut build).await;
        assert!(ended.code == 1 && ended.stderr.contains(source), "{}", ended.stderr);
    }
}

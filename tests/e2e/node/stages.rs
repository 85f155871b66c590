//! What a project says that it needs in each stage, and the settings that its functions get.

use std::path::Path;

use serde_json::{Value, json};
use stead_tests::cli::Ended;
use stead_tests::cluster::Setup;
use stead_tests::{Host, files};

const FILE: &str = r#"settings = { CURRENCY = "€", URL = "" }
[stages.staging]
settings.URL = "https://staging.test/?a=b, c"
[stages.production]
settings.URL = "https://shop.test"
"#;

/// A project in which `stead build` has left this guest. Returns the component's path.
fn project(dir: &Path, guest: &str, file: &str) -> String {
    let component = dir.join(".stead").join(format!("{guest}.wasm"));
    std::fs::create_dir_all(dir.join(".stead")).expect("a folder");
    std::fs::copy(files::guest(guest), &component).expect("a copy");
    std::fs::write(dir.join("stead.project.toml"), file).expect("a file");
    component.display().to_string()
}

/// The settings that a function gets, from a caller who tries to choose one.
async fn seen(host: &Host) -> Value {
    let caller = host.services.with_header("stead-setting-url", "forged");
    let seen = caller.post("/interop.v1.Mirror/Look", &json!({})).await.ok();
    let settings = seen["metadata"].as_array().into_iter().flatten().filter_map(|entry| {
        Some((entry["name"].as_str()?.strip_prefix("stead-setting-")?, entry["value"].clone()))
    });
    settings.collect()
}

fn says(ended: &Ended, code: i32, text: &str) {
    assert!(ended.code == code && ended.stderr.contains(text), "{}: {}", ended.code, ended.stderr);
}

#[tokio::test]
async fn settings_belong_to_the_revision() {
    let (host, dir) = (Host::start().await, tempfile::tempdir().expect("a directory"));
    let module = project(dir.path(), "interop", &format!("\u{feff}{}", FILE.replace('\n', "\r\n")));
    let deploy = async |more: &[&str]| host.stead(&[&["deploy", &module], more].concat()).await;
    says(&deploy(&[]).await, 2, "name one with --stage: production, staging");
    says(&deploy(&["--stage", "prodution"]).await, 2, "did you mean production?");
    says(
        &deploy(&["--stage", "staging", "--setting", "CURENCY=$"]).await,
        2,
        "did you mean CURRENCY?",
    );
    let plan = deploy(&["--stage", "staging", "--plan"]).await;
    says(&plan, 0, "has the setting CURRENCY=€");
    says(&plan, 0, "does not name the setting CURRENCY");

    says(&deploy(&["--stage", "staging"]).await, 0, "revision 1 is live");
    let staging = json!({"CURRENCY": "€", "URL": "https://staging.test/?a=b, c"});
    assert_eq!(seen(&host).await, staging);
    says(
        &deploy(&["--stage", "production", "--setting", "CURRENCY=$"]).await,
        0,
        "revision 2 is live",
    );
    assert_eq!(seen(&host).await, json!({"CURRENCY": "$", "URL": "https://shop.test"}));
    let revisions = host.stead(&["revisions", "--format", "json"]).await.ok().json();
    assert_eq!(revisions["revisions"][0]["grants"][0]["allow"], "setting=CURRENCY=$");

    // The same component from elsewhere does not get the project's file.
    let bare = files::guest("interop").display().to_string();
    says(&host.stead(&["deploy", &bare]).await, 3, "has --setting CURRENCY");

    host.stead(&["rollback"]).await.ok();
    assert_eq!(seen(&host).await, staging);
    assert_eq!(seen(&host.kill_and_restart().await).await, staging);
}

#[tokio::test]
async fn each_project_of_a_deploy_has_its_own_settings_on_every_node() {
    let (cluster, dir) =
        (Setup::nodes(2).start("shopping-cart").await, tempfile::tempdir().expect("a directory"));
    let mirror = project(&dir.path().join("mirror"), "interop", FILE);
    let cart = project(&dir.path().join("cart"), "shopping-cart", "settings.OF_CART = 1");
    let deployed =
        cluster.host(0).stead(&["deploy", &mirror, &cart, "--stage", "production"]).await;
    says(&deployed, 0, "has the setting OF_CART=1");
    // So a node stores a revision if it knows no settings.
    cluster.sql(
        "INSERT INTO deployment (revision, modules, created_at_ms, note, grants, rollout) \
         SELECT 3, modules, created_at_ms, 'of an older node', grants, rollout FROM deployment WHERE revision = 2",
    );
    for node in 0..2 {
        // A node reads the store before it plans.
        says(&cluster.host(node).stead(&["deploy", &cart, "--plan"]).await, 0, "revision 3;");
        assert_eq!(
            seen(cluster.host(node)).await,
            json!({"CURRENCY": "€", "URL": "https://shop.test"})
        );
    }
}

//! The admin port's roles and TLS.

use http::Method;
use serde_json::json;
use stead_tests::certificates::Certificates;
use stead_tests::files;
use stead_tests::host::Options;

#[tokio::test]
async fn each_admin_token_may_do_what_its_role_allows() {
    let options = Options::default().admin_token("all").env("STEAD_ADMIN_READ_TOKEN", "reads");
    let host = options.env("STEAD_ADMIN_DEPLOY_TOKEN", "deploys").start().await;
    let run = async |token: &str, line: &[&str]| {
        host.stead(&[line, &["--admin-token", token]].concat()).await
    };
    let with = |token: &str| host.admin.with_header("authorization", &format!("Bearer {token}"));
    let [cart, items] = ["shopping-cart", "hot-items"].map(files::guest);
    let deploy = ["deploy", cart.to_str().unwrap(), items.to_str().unwrap()];

    let refused = run("reads", &deploy).await;
    assert!(
        refused.code == 3 && refused.stderr.contains("STEAD_ADMIN_DEPLOY_TOKEN"),
        "{refused:?}"
    );
    let upload = std::fs::read(&cart).unwrap();
    let put =
        with("reads").send(Method::PUT, "/v1/modules?name=a.wasm", "", upload[..8].to_vec()).await;
    put.refused(403, "permission_denied");
    run("deploys", &deploy).await.ok();
    host.add("ada", "tea", 1).await.ok();

    let call =
        |service, method| format!("/v1/services/com.example.{service}/methods/{method}:call");
    let cart_call = call("shoppingcart.ShoppingCart", "GetCart");
    let get_cart = json!({ "requestJson": r#"{"userId":"ada"}"# });
    for token in ["reads", "deploys"] {
        run(token, &["entity", "events", "ShoppingCart", "ada"]).await.ok();
        assert_eq!(with(token).get("/metrics").await.status, 200);
        let rows = json!({ "requestJson": "{}" });
        with(token).post(&call("hotitems.HotItems", "List"), &rows).await.ok();
        for (path, request) in [
            ("/v1/entities/shopping-cart/ada:passivate", json!({})),
            ("/v1/entities/shopping-cart/ada:fork", json!({ "newId": "eve" })),
            ("/v1/secrets", json!({ "name": "KEY" })),
            ("/v1/consumers:move", json!({})),
            ("/stead.admin.v1.Admin/DeleteConsumer", json!({})),
            (&cart_call, get_cart.clone()),
        ] {
            let refusal = with(token).post(path, &request).await.refused(403, "permission_denied");
            assert!(refusal.contains("needs the role \"everything\""), "{refusal}");
        }
    }
    with("reads")
        .post("/v1/revisions:rollBack", &json!({}))
        .await
        .refused(403, "permission_denied");
    with("all").post(&cart_call, &get_cart).await.ok();
    with("none").get("/v1/services").await.refused(401, "unauthenticated");
}

#[tokio::test]
async fn the_admin_port_speaks_tls() {
    let certificates = Certificates::new();
    let file = |name| certificates.file(name).to_str().unwrap().to_owned();
    let options = Options::default().env("STEAD_ADMIN_TLS_CERTIFICATE", &file("node.pem"));
    let host = options.env("STEAD_ADMIN_TLS_KEY", &file("node.key")).start().await;
    assert!(host.admin.base().starts_with("https://"));

    let cart = files::guest("shopping-cart");
    host.stead(&["deploy", cart.to_str().unwrap(), "--ca", &file("ca.pem")]).await.ok();
    host.add("ada", "tea", 1).await.ok();
    let untrusted = host.stead(&["revisions"]).await;
    assert!(untrusted.code == 4 && untrusted.stderr.contains("--ca"), "{untrusted:?}");
    let plain = host.admin.base().replace("https:", "http:");
    let plain = host.stead(&["revisions", "--admin-url", &plain]).await;
    assert!(plain.code == 4 && plain.stderr.contains("https://"), "{plain:?}");
}

#[tokio::test]
async fn a_self_signed_certificate_can_be_trusted() {
    let dir = tempfile::tempdir().unwrap();
    let [certificate, key] =
        ["tls.crt", "tls.key"].map(|it| dir.path().join(it).display().to_string());
    let mut openssl = tokio::process::Command::new(stead_tests::files::program("openssl"));
    openssl.args(["req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=stead"]);
    openssl.args(["-addext", "subjectAltName=IP:127.0.0.1", "-out", &certificate, "-keyout", &key]);
    stead_tests::cli::run(&mut openssl).await.ok();
    let options = Options::default().env("STEAD_ADMIN_TLS_CERTIFICATE", &certificate);
    let host = options.env("STEAD_ADMIN_TLS_KEY", &key).start().await;
    host.stead(&["services", "--ca", &certificate]).await.ok();
}

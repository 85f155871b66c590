//! Files as people save them.

use std::process::Stdio;

use futures_util::SinkExt;
use http::Method;
use serde_json::json;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::certificates::Certificates;
use stead_tests::cli::{run, stead};
use stead_tests::grpc::frame;
use stead_tests::host::Options;
use stead_tests::{Host, files};
use tokio::process::Command;
use tokio_tungstenite::tungstenite::Message;

use crate::node::actions::outside::Outside;
use crate::node::sockets;

/// A text as editors and shells of Windows save it.
fn forms(text: &str) -> [Vec<u8>; 4] {
    let windows = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{windows}");
    [
        marked.trim_end().into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ]
}

/// Runs `stead` with these bytes on stdin. Returns what it prints.
async fn with_stdin(host: &Host, arguments: &[&str], bytes: &[u8]) -> Result<String, String> {
    let file = host.dir().join("stdin");
    std::fs::write(&file, bytes).expect("a file");
    let mut command = Command::new(files::binary());
    command.args(arguments).stdin(Stdio::from(std::fs::File::open(file).expect("the file")));
    command.env("STEAD_URL", host.services.base()).env("STEAD_ADMIN_URL", host.admin.base());
    let ended = command.output().await.expect("it runs");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    if ended.status.success() { Ok(text(ended.stdout)) } else { Err(text(ended.stderr)) }
}

#[tokio::test]
async fn a_request_is_the_same_however_it_is_saved() {
    let host = Host::with_guest(GUEST).await;
    host.add("Zo%C3%AB", "tea", 1).await.ok();
    let request = "{\n  \"userId\": \"Zoë\"\n}\n";
    let post = async |path: &str, content_type, body: Vec<u8>| {
        host.services.send(Method::POST, path, content_type, body).await
    };
    let (get, watch) = (format!("/{SERVICE}/GetCart"), format!("/{SERVICE}/WatchCart"));
    for saved in forms(request) {
        let cart = post(&get, "application/json", saved.clone()).await.ok();
        assert_eq!(cart["items"][0]["productId"], "tea", "{saved:?}");
        let brief = host.services.with_header("connect-timeout-ms", "300");
        let live =
            brief.send(Method::POST, &watch, "application/connect+json", frame(&saved)).await;
        assert!(live.text().contains("deadline_exceeded"), "{}", live.text());
        let printed = with_stdin(&host, &["call", "ShoppingCart/GetCart", "-"], &saved).await;
        assert!(printed.expect("a cart").contains("tea"));
    }
    for saved in forms("{\"productId\": \"thé\", \"quantity\": 1}\n") {
        post("/cart/ada/items/add", "application/json", saved).await.ok();
    }
    assert_eq!(host.cart("ada").await, [("thé".to_owned(), 4)].into());
    let mut socket = sockets::open(&host, &watch, &[]).await.expect("it opens");
    socket.send(Message::text(format!("\u{feff}{request}"))).await.expect("it is sent");
    assert!(sockets::next(&mut socket).await.to_string().contains("tea"));

    let latin: Vec<_> = request.chars().map(|c| c as u8).collect();
    let refusal =
        post(&get, "application/json", latin.clone()).await.refused(400, "invalid_argument");
    assert!(refusal.contains("line 2 is not UTF-8"), "{refusal}");
    let refusal = with_stdin(&host, &["call", "ShoppingCart/GetCart", "-"], &latin).await;
    assert!(refusal.expect_err("it is refused").contains("line 2 is not UTF-8"));
}

#[tokio::test]
async fn a_secret_is_the_same_however_it_is_saved() {
    let (host, outside) = (Host::start().await, Outside::start().await);
    with_stdin(&host, &["secret", "set", "KEY"], b"first").await.expect("it is set");
    let guest = files::guest("http-bridge");
    let guest = guest.to_string_lossy();
    host.stead(&["deploy", &guest, "--allow", &outside.origin, "--secret", "KEY"]).await.ok();
    for saved in forms("sesame\n") {
        with_stdin(&host, &["secret", "set", "KEY"], &saved).await.expect("it is set");
        let request = json!({"url": outside.origin, "secret": "KEY"});
        host.services.post("/com.example.bridge.HttpBridge/Fetch", &request).await.ok();
        let sent = outside.last_request();
        assert!(sent.lines().any(|line| line == "authorization: Bearer sesame"), "{sent}");
    }
}

#[tokio::test]
async fn certificates_and_keys_work_however_they_are_saved_or_the_error_names_their_form() {
    let certificates = Certificates::new();
    let path = |name: &str| certificates.file(name).to_string_lossy().into_owned();
    let serve = |certificate: &str, key: &str| {
        let options =
            Options::default().argument(&format!("--tls-certificate={}", path(certificate)));
        options.argument(&format!("--tls-key={}", path(key))).try_start()
    };
    for form in 0..2 {
        for name in ["node.pem", "node.key", "ca.pem"] {
            let text = std::fs::read_to_string(path(name)).expect("a file");
            std::fs::write(path(&format!("saved-{name}")), &forms(&text)[form]).expect("a file");
        }
        let host = serve("saved-node.pem", "saved-node.key").await.expect("it starts");
        let (url, ca) = (host.services.base(), path("saved-ca.pem"));
        stead(&["call", "grpc.health.v1.Health/Check", "{}", "--url", url, "--ca", &ca]).await.ok();
    }

    for arguments in [
        "pkey -in node.key -aes128 -passout pass:sesame -out encrypted.key",
        "pkey -in node.key -outform DER -out der.key",
        "x509 -in node.pem -outform DER -out der.pem",
    ] {
        let mut openssl = Command::new(stead_tests::files::program("openssl"));
        run(openssl.args(arguments.split(' ')).current_dir(certificates.file(""))).await.ok();
    }
    for (certificate, key, reason) in [
        ("node.pem", "encrypted.key", "encrypted.key: the key is encrypted"),
        ("node.pem", "der.key", "der.key: it is binary (DER"),
        ("der.pem", "node.key", "der.pem: it is binary (DER"),
    ] {
        let refused = serve(certificate, key).await.err().expect("it does not start");
        assert!(refused.log.contains(reason), "{refused}");
    }
}

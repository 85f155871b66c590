//! Modules that cannot work are refused with the reason, and deployed functions are not affected.

use std::process::Stdio;

use http::Request;
use http_body_util::Full;
use stead_common::limits::{VALIDATE_CPU_SECONDS_MAX, VALIDATE_MEMORY_BYTES_MAX};
use stead_common::testing::PATIENCE;
use stead_proto::admin::v1::admin_client::AdminClient;
use stead_proto::admin::v1::upload_module_request::Part;
use stead_proto::admin::v1::{UploadModuleHeader, UploadModuleRequest};
use stead_tests::cart::GUEST;
use stead_tests::eventually::becomes;
use stead_tests::{Host, files};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

fn wat(text: &str) -> Vec<u8> {
    wat::parse_str(text).expect("valid text")
}

fn cart() -> Vec<u8> {
    std::fs::read(files::guest(GUEST)).expect("the cart")
}

/// Returns the message of the refusal, and checks that a cart still answers.
async fn refused(bytes: Vec<u8>) -> String {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "kettle", 1).await.ok();
    let message = host.upload_bytes(bytes).await.refused(400, "invalid_argument");
    assert_eq!(host.cart("ada").await["kettle"], 1);
    message
}

#[track_caller]
fn says(message: &str, reason: &str) {
    assert!(message.contains(reason), "{reason:?} is not in: {message}");
}

#[tokio::test]
async fn what_is_no_wasm_file_is_refused() {
    says(&refused(b"this is not WebAssembly".to_vec()).await, "this is not a WebAssembly file");
    says(&refused(Vec::new()).await, "the module is empty");
}

#[tokio::test]
async fn a_core_module_is_refused() {
    says(&refused(wat("(module)")).await, "a core WebAssembly module, not a component");
}

#[tokio::test]
async fn a_component_of_another_world_is_refused() {
    says(&refused(wat("(component)")).await, "does not export stead:function/discovery");
}

#[tokio::test]
async fn an_import_that_is_not_granted_is_named() {
    // The cart with another import section: one import, `evil-sockets`, of a resource type.
    let name = b"evil-sockets";
    let import = [&[1, 0, name.len() as u8][..], name, &[3, 1]].concat();
    let bytes = [&cart()[..], &[10, import.len() as u8], &import].concat();
    says(&refused(bytes).await, "imports evil-sockets, which is not granted");
}

#[tokio::test]
async fn a_truncated_upload_is_refused() {
    let mut half = cart();
    half.truncate(half.len() / 2);
    says(&refused(half).await, "the component is invalid: unexpected end-of-file");
}

#[tokio::test]
async fn an_upload_that_breaks_off_is_not_stored() {
    let host = Host::start().await;
    let head = format!(
        "PUT /v1/modules?name=cart.wasm HTTP/1.1\r\nhost: {}\r\ncontent-type: application/wasm\r\n\
         content-length: {}\r\n\r\n",
        host.admin.address(),
        cart().len()
    );
    let mut stream = std::net::TcpStream::connect(host.admin.address()).unwrap();
    std::io::Write::write_all(&mut stream, head.as_bytes()).unwrap();
    std::io::Write::write_all(&mut stream, &cart()[..1000]).unwrap();
    drop(stream);
    let again = host.upload_bytes(cart()).await.ok();
    assert_eq!(again["alreadyPresent"], false, "{again}");
}

#[tokio::test]
async fn a_module_of_more_than_256_mib_is_refused() {
    let host = Host::start().await;
    let file = host.dir().join("big.wasm");
    let big = std::fs::File::create(&file).expect("the file is made");
    big.set_len(256 * 1024 * 1024 + 1).expect("it grows");
    let ended = host.stead(&["deploy", &file.display().to_string(), "--yes"]).await;
    assert_ne!(ended.code, 0);
    says(&ended.stderr, "a module may have 256 MiB");
}

#[tokio::test]
async fn a_module_of_more_than_256_mib_is_refused_before_any_of_it_came() {
    const BYTES: usize = 256 * 1024 * 1024 + 1;
    let host = Host::start().await;
    let head = format!(
        "PUT /v1/modules?name=big.wasm HTTP/1.1\r\nhost: {}\r\ncontent-type: application/wasm\r\n\
         content-length: {BYTES}\r\nexpect: 100-continue\r\n\r\n",
        host.admin.address(),
    );
    let mut stream = tokio::net::TcpStream::connect(host.admin.address()).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    let mut piece = [0; 4096];
    while !answer.ends_with(b"}") {
        let read = tokio::time::timeout(PATIENCE, stream.read(&mut piece)).await;
        let read = read.expect("an answer in time").expect("an answer");
        assert!(read > 0, "cut after {}", String::from_utf8_lossy(&answer));
        answer.extend_from_slice(&piece[..read]);
    }
    let answer = String::from_utf8_lossy(&answer);
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
    says(&answer, "the module has 268435457 bytes; the limit is 268435456");

    let channel = tonic::transport::Endpoint::from_shared(host.admin.base().to_owned()).unwrap();
    let mut admin = AdminClient::new(channel.connect().await.expect("the admin API"));
    let header =
        UploadModuleHeader { name: "big.wasm".into(), bytes: BYTES as u64, ..Default::default() };
    let header = UploadModuleRequest { part: Some(Part::Header(header)) };
    // The body never ends, so the host must refuse it for its announced size.
    let stream = futures_util::StreamExt::chain(
        futures_util::stream::iter([header]),
        futures_util::stream::pending(),
    );
    let refused = tokio::time::timeout(PATIENCE, admin.upload_module(stream)).await;
    let refused = refused.expect("an answer in time").expect_err("it is too large");
    assert_eq!(refused.code(), tonic::Code::InvalidArgument, "{refused}");
    says(refused.message(), "the module has 268435457 bytes; the limit is 268435456");
    host.deploy(GUEST).await;
}

#[tokio::test]
async fn a_body_that_grows_beyond_256_mib_is_refused() {
    let host = Host::start().await;
    let big = vec![0; 256 * 1024 * 1024 + 1];
    // The host may close the connection before the client has sent everything.
    let request = Request::put(format!("{}/v1/modules?name=x", host.admin.base()));
    if let Ok(answer) = host.admin.try_send(request.body(Full::new(big.into())).unwrap()).await {
        assert_eq!(answer.status, 413, "{}", answer.text());
    }
    host.deploy(GUEST).await;
}

/// Deploys a guest whose description of itself has the fault that its name says.
async fn refused_guest(name: &str, reason: &str) {
    let file = files::guest(&format!("misbehaving-{name}"));
    says(&refused(std::fs::read(file).expect("the guest")).await, reason);
}

#[tokio::test]
async fn a_descriptor_without_the_named_service_is_refused() {
    refused_guest("no-service", "misbehaving.v1.Absent: no such service").await;
}

#[tokio::test]
async fn a_method_without_an_entity_key_is_refused() {
    refused_guest("no-key", "misbehaving.v1.Request has no entity key").await;
}

#[tokio::test]
async fn handler_missing() {
    refused_guest("no-handler", "stead:function/action, which the component does not export").await;
}

#[tokio::test]
async fn an_unknown_kind_is_refused() {
    refused_guest("unknown-kind", "this host has no kind \"oracle\"").await;
}

#[tokio::test]
async fn a_description_that_is_garbage_is_refused() {
    refused_guest("garbage-descriptor", "the file descriptor set is invalid").await;
    refused_guest("no-types", "the module describes no entity type").await;
    refused_guest("bad-journal-name", "the journal name \"../mis behaving\" is not").await;
    refused_guest("duplicate-journal", "has the journal name \"misbehaving\" too").await;
    refused_guest("unknown-setting", "this host has no setting \"colour\"").await;
}

#[tokio::test]
async fn a_description_that_never_comes_is_refused() {
    refused_guest("describe-traps", "failed to describe itself: trap").await;
    refused_guest("describe-loops", "failed to describe itself: the call took longer than").await;
}

#[tokio::test]
async fn the_validator_sets_its_limits_before_it_reads_a_module() {
    let mut command = Command::new(files::binary());
    command.arg("internal-validate").stdin(Stdio::piped()).stdout(Stdio::piped());
    let validator = command.kill_on_drop(true).spawn().expect("it starts");
    let path = format!("/proc/{}/limits", validator.id().expect("it runs"));
    for (name, max) in [
        ("Max cpu time", VALIDATE_CPU_SECONDS_MAX),
        ("Max address space", VALIDATE_MEMORY_BYTES_MAX),
    ] {
        becomes(name, Some(max), async || {
            let limits = std::fs::read_to_string(&path).expect("a process");
            limits.split_once(name)?.1.split_whitespace().next()?.parse().ok()
        })
        .await;
    }
}

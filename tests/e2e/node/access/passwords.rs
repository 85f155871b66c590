//! Passwords reach no log, no error and no process list.

use stead_tests::cli::{run, stead};
use stead_tests::files;
use stead_tests::host::Options;
use tokio::net::TcpListener;
use tokio::process::Command;

/// The address of a port of this test that closes every connection.
async fn closing_port() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    address
}

#[tokio::test]
async fn a_password_in_a_flag_is_neither_in_the_process_list_nor_in_the_log() {
    let server = closing_port().await;
    let keys = format!("--jwt-keys=http://ada:swordfish@{server}/keys?key=swordfish");
    let host = Options::default().argument(&keys).start().await;
    host.logs(&format!("http://{server}/keys")).await;
    let listed = std::fs::read_to_string(format!("/proc/{}/cmdline", host.pid())).unwrap();
    assert!(listed.contains("serve") && !listed.contains("swordfish"), "{listed}");
    assert!(!host.log().contains("swordfish"), "{}", host.log());
}

#[tokio::test]
async fn no_error_of_a_command_repeats_a_password() {
    let url = format!("http://ada:swordfish@{}", closing_port().await);
    let store = "postgres://ada:swordfish@localhost/stead";
    let mut help = Command::new(files::binary());
    help.args(["deploy", "--help"]).env("STEAD_ADMIN_URL", &url).env("STEAD_URL", &url);
    for ended in [
        stead(&["revisions", "--admin-url", &url]).await,
        stead(&["call", "A/B", "--url", &url]).await,
        stead(&["serve", store]).await,
        stead(&["serve", "--listen", store]).await,
        stead(&["store", "restore", "backup", "--data", store]).await,
        stead(&["call", "A/B", "-H", "Bearer swordfish"]).await,
        stead(&["secret", "set", "KEY=swordfish"]).await,
        stead(&["secret", "set", "KEY", "swordfish"]).await,
        run(&mut help).await,
    ] {
        let said = format!("{}{}", ended.stdout, ended.stderr);
        assert!(!said.is_empty() && !said.contains("swordfish"), "{said}");
    }
}

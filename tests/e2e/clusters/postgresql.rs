//! PostgreSQL with TLS, poolers and unusual settings.

mod tls;

use std::net::TcpListener;

use stead_tests::cart::GUEST;
use stead_tests::cli::{Ended, run};
use stead_tests::cluster::KEY;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::postgres::{Pooler, Server};
use stead_tests::{Host, files};
use tokio::process::Command;

fn node(url: &str) -> Options {
    let options = Options::default().env("STEAD_STORE", url).env("STEAD_CLUSTER_KEY", KEY);
    options.argument("--peer=127.0.0.1:0").argument("--shards=8")
}

async fn refusal(options: Options) -> String {
    match options.try_start().await {
        Ok(host) => panic!("the node has started: {}", host.log()),
        Err(refused) => refused.log,
    }
}

async fn adds(host: &Host, cart: &str) {
    becomes("the status of a command", 200, async || {
        host.add(cart, "kettle", 1).await.status.as_u16()
    })
    .await;
}

/// Copies the store at a URL, which is the quickest command that connects.
async fn copy(url: &str, variables: &[(&str, &str)]) -> Ended {
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(files::binary());
    command.args(["store", "copy", "--shards=1", "--from", url, "--to", "sqlite:copy"]);
    command.current_dir(dir.path()).env("HOME", dir.path()).envs(variables.iter().copied());
    run(&mut command).await
}

fn name_of(url: &str) -> &str {
    url.rsplit('/').next().expect("a name")
}

#[tokio::test]
async fn nodes_work_behind_pgbouncer_with_its_defaults() {
    let server = Server::shared();
    let pooler = Pooler::start(server, server.port(), &[]);
    let url = pooler.url(name_of(&server.database()));
    let first = node(&url).start().await;
    first.deploy(GUEST).await;
    let second = node(&url).start().await;
    let carts: Vec<String> = (0..40).map(|cart| format!("cart-{cart}")).collect();
    let hosts = [&first, &second].into_iter().cycle();
    futures_util::future::join_all(hosts.zip(&carts).map(|(host, cart)| adds(host, cart))).await;
    assert_eq!(second.cart(&carts[0]).await.get("kettle"), Some(&1));
}

#[tokio::test]
async fn dead_rows_that_slow_commits_down_are_reported() {
    let server = Server::shared();
    let url = server.database();
    let host = node(&url).start().await;
    // As many as a long transaction would keep, without the commits.
    server.sql(
        name_of(&url),
        "ALTER TABLE shard SET (autovacuum_enabled = off);
         INSERT INTO shard (shard_id, epoch, min_end) SELECT -n, 0, 1 FROM generate_series(1, 11000) n;
         DELETE FROM shard WHERE shard_id < 0",
    );
    let is_counted = async || host.metric("stead_store_dead_shard_rows").await > 10_000.0;
    becomes("the rows are counted", true, is_counted).await;
    host.logs("end the long transaction").await;
}

#[tokio::test]
async fn a_pooler_that_shares_connections_is_named_and_keeps_no_setting() {
    let server = Server::shared();
    for settings in [
        &["pool_mode=transaction", "default_pool_size=1"][..],
        &["pool_mode=transaction", "server_round_robin=1", "min_pool_size=2"],
        &["pool_mode=statement"],
    ] {
        let pooler = Pooler::start(server, server.port(), settings);
        let direct = server.database();
        let url = pooler.url(name_of(&direct));
        let left = || {
            let query = "SELECT name FROM pg_settings WHERE source = 'session' \
                AND name NOT IN ('application_name', 'DateStyle', 'TimeZone', 'client_encoding') \
                UNION ALL SELECT name FROM pg_prepared_statements";
            let output = server.client("psql").args(["-XAt", &url, "-c", query]).output();
            let output = output.expect("psql");
            assert!(output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stdout).into_owned()
        };
        assert_eq!(left(), "");
        for log in [refusal(node(&url)).await, copy(&url, &[]).await.stderr] {
            assert!(log.contains("behind a pooler in transaction or statement mode"), "{log}");
        }
        assert_eq!(left(), "", "{settings:?}");
        let tables = "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'";
        assert_eq!(server.sql(name_of(&direct), tables), "0");
    }
}

#[tokio::test]
async fn the_primary_is_found_among_several_hosts() {
    let primary = Server::start(&["fsync=off"]);
    let standby = primary.standby(false);
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let silent = silent.local_addr().expect("a port").port();
    let (socket, first, second) = (primary.socket_dir().display(), standby.port(), primary.port());
    for url in [
        format!("postgres://postgres@127.0.0.1:{first},localhost:{second}/postgres"),
        format!("postgres://postgres@127.0.0.1:{silent},127.0.0.1:{second}?connect_timeout=2"),
        format!("postgres://postgres@[::ffff:127.0.0.1]:{second}/?target_session_attrs=read-write"),
        format!("postgres:///postgres?user=postgres&host=127.0.0.1,{socket}&port={first},{second}"),
        format!("postgres://postgres@db.invalid:{second}/postgres?hostaddr=127.0.0.1"),
    ] {
        copy(&url, &[]).await.ok();
    }
    let url = format!("postgres://postgres@127.0.0.1:{first},localhost:{first}/postgres");
    let log = refusal(node(&url)).await;
    assert!(log.contains(&format!("localhost:{first} takes no writes: it is a standby")), "{log}");
}

#[tokio::test]
async fn the_password_is_in_no_log_and_no_error() {
    let server = Server::start(&["fsync=off"]);
    server.sql("postgres", "CREATE ROLE app LOGIN SUPERUSER PASSWORD 'zzz /@?&+zzz'");
    server.write("pg_hba.conf", "host all postgres all trust\nhost all app all scram-sha-256\n");
    server.restart();
    let at = format!("127.0.0.1:{}/postgres", server.port());
    let encoded = "zzz%20%2F%40%3F%26%2Bzzz";
    let home = tempfile::tempdir().expect("a directory");
    let file = home.path().join("passwords");
    std::fs::write(&file, "zzz\n*:*:*:app:zzz /@?&+zzz\n").expect("a file");
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    std::fs::set_permissions(&file, private).expect("a private file");
    let file = file.display().to_string();
    for (url, variable, starts) in [
        (format!("postgres://app:{encoded}@{at}?sslpassword=zzz"), None, true),
        (format!("postgres://app@{at}?password={}", encoded.replace("%20", "+")), None, true),
        (format!("postgres://app@{at}"), Some(("PGPASSWORD", "zzz /@?&+zzz")), true),
        (format!("postgres://app@{at}"), Some(("PGPASSFILE", file.as_str())), true),
        (format!("postgres://app@{at}"), Some(("PGPASSWORD", "zzz\r")), false),
        (format!("postgres://app:zzz@{at}"), None, false),
        (format!("postgres://app:1/zzz@{at}"), None, false),
        (format!("postgres://app@{at}?password=zzz&zzz=zzz"), None, false),
        (format!("postgres://app@{at}?passwort=zzz"), None, false),
    ] {
        let mut options = node(&url).env("STEAD_LOG_FILTER", "trace");
        if let Some((name, value)) = variable {
            options = options.env(name, value);
        }
        let (has_started, log) = match options.try_start().await {
            Ok(host) => {
                let log = host.dir().join("stead.log");
                let _stopped = host.terminate(stead_common::limits::SHUTDOWN_MAX * 2).await;
                (true, std::fs::read_to_string(log).expect("the log"))
            }
            Err(refused) => (false, refused.log),
        };
        assert!(has_started == starts && !log.contains("zzz"), "{url}: {log}");
    }
}

#[tokio::test]
async fn the_migrations_of_another_application_are_left_alone() {
    let server = Server::shared();
    for version in [1_i64, 20_240_101_120_000] {
        let url = server.database();
        let foreign = format!(
            "CREATE TABLE _sqlx_migrations AS SELECT {version}::bigint AS version, 'users' AS description; \
             CREATE SCHEMA stead"
        );
        server.sql(name_of(&url), &foreign);
        let log = refusal(node(&url)).await;
        assert!(log.contains("_sqlx_migrations of another application"), "{log}");
        copy(&format!("{url}?options=-csearch_path=stead"), &[]).await.ok();
        let tables = "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'";
        assert_eq!(server.sql(name_of(&url), tables), "1");
    }
}

#[tokio::test]
async fn an_encoding_that_lacks_a_character_of_a_note_is_named() {
    let server = Server::shared();
    server.sql("postgres", "CREATE DATABASE latin ENCODING LATIN1 TEMPLATE template0");
    let host = node(&server.url("latin")).start().await;
    let module = files::guest(GUEST).display().to_string();
    let refused = host.stead(&["deploy", &module, "--note", "5 €"]).await;
    assert!(refused.stderr.contains("use a database with the encoding UTF8"), "{refused:?}");
    assert!(!refused.stderr.contains("at line"), "{refused:?}");
    host.stead(&["deploy", &module, "--note", "Zoë"]).await.ok();
    adds(&host, "%E2%82%AC").await;
}

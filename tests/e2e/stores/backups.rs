//! Backups of a single node, copies of a cluster's database, and the pause that both can start with.

mod copies;
mod manual;
mod single_node;
mod views;
mod work;

#[tokio::test]
async fn the_directory_of_a_node_that_has_moved_to_a_cluster_is_not_backed_up() {
    let host = stead_tests::Host::start().await;
    let mut backup = tokio::process::Command::new(stead_tests::files::binary());
    backup.args(["store", "backup"]).arg(host.dir().join("backup")).arg("--data").arg(host.data());
    let ended =
        stead_tests::cli::run(backup.env("STEAD_STORE", "postgres://localhost/stead")).await;
    assert!(ended.code == 2 && ended.stderr.contains("names a cluster"), "{ended:?}");
}

#[tokio::test]
async fn the_default_directory_is_not_taken_where_the_settings_name_another_store() {
    let dir = tempfile::tempdir().expect("a directory");
    for (settings, code, words) in [
        ("data = 'elsewhere'", 2, "stead.toml sets `data`"),
        ("store = 'postgres://db.example/stead'", 2, "stead.toml sets `store`"),
        ("data = './stead-data'", 1, "there is no stead-data/stead.db"),
    ] {
        std::fs::write(dir.path().join("stead.toml"), settings).expect("a file");
        for command in [&["backup", "out"][..], &["resume"]] {
            let mut store = tokio::process::Command::new(stead_tests::files::binary());
            store.arg("store").args(command).current_dir(dir.path());
            let ended = stead_tests::cli::run(&mut store).await;
            assert!(ended.code == code && ended.stderr.contains(words), "{ended:?}");
        }
    }
}

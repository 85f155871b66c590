//! The static folder of a project, from its file to the response.

use std::fs;
use std::io::Read as _;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use http::Method;
use stead_registry::limits::{STATIC_BYTES_MAX, STATIC_FILES_MAX};
use stead_registry::static_folder::{PackedFile, section};
use stead_tests::cli::{Ended, stead};
use stead_tests::client::{Answer, Client};
use stead_tests::dev::Dev;
use stead_tests::{Host, files};
use tokio::process::Command;

const PROJECT_FILE: &str = "stead.project.toml";
const PAGE: (&str, &str) = ("accept", "text/html,application/xhtml+xml,*/*;q=0.8");
const GZIP: (&str, &str) = ("accept-encoding", "br, gzip");

/// A project with the folder `dist`. Its builder only copies the cart, because the SDKs know nothing of the folder.
struct Site(tempfile::TempDir);

impl Site {
    fn new(more_keys: &str) -> Self {
        files::prepare("node");
        let site = Self(tempfile::tempdir().expect("a directory"));
        let builder = r#"const fs = require("node:fs"), args = process.argv;
            if (args.includes("--standby") && !fs.readSync(0, Buffer.alloc(1))) process.exit();
            fs.appendFileSync("builds.log", "built ");
            fs.copyFileSync("cart.wasm", args[args.indexOf("--out") + 1]);"#;
        site.write("node_modules/@stead/sdk/bin/build.js", builder);
        symlink(files::guest("shopping-cart"), site.path("cart.wasm")).expect("a link");
        site.write("package.json", r#"{"name": "site"}"#);
        site.write(PROJECT_FILE, format!("[static]\nfolder = \"dist\"\n{more_keys}"));
        site.write("dist/index.html", "home");
        site
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn dir(&self) -> &str {
        self.0.path().to_str().expect("UTF-8")
    }

    /// `stead dev` never sees half a file.
    fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(file).parent().expect("a folder")).expect("created");
        fs::write(self.path(".new"), content).expect("written");
        fs::rename(self.path(".new"), self.path(file)).expect("renamed");
    }

    async fn deployed(&self) -> Host {
        let host = Host::start().await;
        host.stead(&["deploy", self.dir()]).await.ok();
        host
    }
}

async fn get(client: &Client, path: &str, headers: &[(&'static str, &str)]) -> Answer {
    let with = headers.iter().fold(client.clone(), |it, (name, value)| it.with_header(name, value));
    with.get(path).await
}

#[track_caller]
fn refused(ended: &Ended, reason: &str) {
    assert!(ended.code != 0 && ended.stderr.contains(reason), "{reason}: {ended:?}");
}

#[tokio::test]
async fn a_path_finds_its_file_and_nothing_hidden_or_outside() {
    let site = Site::new("fallback = \"/index.html\"");
    let served = [
        ("guide/index.html", "/guide/?utm_source=mail", "text/html; charset=utf-8"),
        ("app.mjs", "/app.mjs", "text/javascript; charset=utf-8"),
        ("cafe\u{301} 1+1%.PNG", "/caf%C3%A9%201+1%25.PNG", "image/png"),
        ("\u{e9}.bin", "/e%CC%81.bin", "application/octet-stream"),
        (".well-known/proof", "/.well-known/proof", "text/plain; charset=utf-8"),
    ];
    for (file, ..) in served {
        site.write(&format!("dist/{file}"), file);
    }
    for file in ["dist/.env", "dist/.git/config", "dist/.well-known/.key", "outside"] {
        site.write(file, "hunter2");
    }
    site.write("dist/latin1.html", b"caf\xe9");
    site.write("dist/v1.2/about.html", "about");
    site.write("dist/carts/ada", "a file");
    symlink("guide", site.path("dist/latest")).expect("a link");
    let host = site.deployed().await;
    let module = fs::read(site.path(".stead/site.wasm")).expect("a module");
    assert_eq!(memchr::memmem::find(&module, b"hunter2"), None);

    let client = &host.services;
    for (file, path, content_type) in served {
        let answer = client.get(path).await;
        assert_eq!((&*answer.text(), answer.header("content-type")), (file, Some(content_type)));
    }
    assert_eq!(client.get("/latin1.html").await.header("content-type"), Some("text/html"));
    assert_eq!(client.get("/latest/").await.text(), "guide/index.html");
    assert!(get(client, "/carts/ada", &[PAGE]).await.ok().is_object(), "typed routes come first");
    let missing = client.get("/orders/7").await;
    assert_eq!((missing.status.as_u16(), missing.header("vary")), (404, Some("accept")));
    let moved = client.get("/guide?a=b").await;
    assert_eq!((moved.status.as_u16(), moved.header("location")), (308, Some("/guide/?a=b")));
    let posted = client.send(Method::POST, "/app.mjs", "text/plain", "").await;
    assert_eq!((posted.status.as_u16(), posted.header("allow")), (405, Some("GET, HEAD")));

    assert_eq!(get(client, "/v1.2/about", &[PAGE]).await.text(), "about");
    assert_eq!(client.get("/v1.2/about/?a").await.header("location"), Some("/v1.2/about?a"));
    for navigation in [("sec-fetch-mode", "navigate"), ("upgrade-insecure-requests", "1")] {
        assert_eq!(get(client, "/repos/next.js", &[PAGE, navigation]).await.text(), "home");
    }
    for path in ["/articles/42", "/users/ada.lovelace", "//guide", "/guide%2Findex.html", "/%ff"] {
        assert_eq!(get(client, path, &[PAGE]).await.text(), "home", "{path}");
        assert_eq!(get(client, path, &[("accept", "*/*")]).await.status, 404, "{path}");
    }
    for path in ["/.env", "/%2egit/config", "/.well-known/.key", "/.well-known/none", "/old.js"] {
        assert_eq!(get(client, path, &[PAGE]).await.status, 404, "{path}");
    }
    for path in ["/../outside", "/guide/%2e%2E/../outside", "/..%2foutside", "/..%5coutside"] {
        get(client, path, &[PAGE]).await.refused(400, "invalid_argument");
    }
}

#[tokio::test]
async fn a_client_gets_only_the_bytes_that_it_lacks() {
    let site = Site::new("immutable = [\"assets/\"]");
    let (path, script) = ("/assets/app.js", "0123456789".repeat(5_000));
    site.write("dist/assets/app.js", &script);
    site.write("dist/assets.txt", "");
    let host = site.deployed().await;
    let client = &host.services;
    let (plain, packed) = (client.get(path).await, get(client, path, &[GZIP]).await);
    let mut unpacked = String::new();
    flate2::read::GzDecoder::new(&*packed.body).read_to_string(&mut unpacked).expect("gzip");
    assert!(plain.body == script && unpacked == script && packed.body.len() < 1_000);
    assert_eq!(packed.header("content-encoding"), Some("gzip"));
    let [tag, gzip_tag] = [&plain, &packed].map(|it| it.header("etag").expect("an ETag"));
    let weak = format!("W/{tag}");

    let known = get(client, path, &[GZIP, ("if-none-match", gzip_tag)]).await;
    assert_eq!(known.status, 304);
    for answer in [&plain, &packed, &known] {
        assert_eq!(answer.header("vary"), Some("accept-encoding"));
        assert_eq!(answer.header("cache-control"), Some("public, max-age=31536000, immutable"));
    }
    let empty = get(client, "/assets.txt", &[GZIP, ("range", "bytes=-1")]).await;
    assert_eq!((empty.status.as_u16(), empty.header("cache-control")), (200, Some("no-cache")));
    for (known, status, length) in [(gzip_tag, 200, Some("50000")), (tag, 304, None)] {
        let asking = client.with_header("if-none-match", known).with_header("range", "bytes=0-1");
        let head = asking.send(Method::HEAD, path, "text/plain", "").await;
        assert_eq!((head.status.as_u16(), head.header("content-length")), (status, length));
    }

    let part = ("range", "bytes=2-4");
    for (headers, status, bytes) in [
        (&[("accept-encoding", "*, gzip;Q=0")][..], 200, 0..50_000),
        (&[("if-none-match", &format!("\"other\", {weak}")), part], 304, 0..0),
        (&[part, GZIP], 206, 2..5),
        (&[part, ("if-range", tag), ("if-match", tag)], 206, 2..5),
        (&[part, ("if-range", &weak)], 200, 0..50_000),
        (&[part, GZIP, ("if-range", gzip_tag)], 200, 0..50_000),
        (&[("range", "bytes=-3")], 206, 49_997..50_000),
        (&[("range", "bytes=-60000")], 206, 0..50_000),
        (&[("range", "bytes=7-")], 206, 7..50_000),
        (&[("range", "bytes=7-99999999999999999999999")], 206, 7..50_000),
        (&[("range", "bytes=0-,0-")], 200, 0..50_000),
        (&[("range", "bytes=4-2")], 200, 0..50_000),
        (&[("range", "lines=2-4")], 200, 0..50_000),
    ] {
        let answer = get(client, path, headers).await;
        let sent =
            (status == 206).then(|| format!("bytes {}-{}/50000", bytes.start, bytes.end - 1));
        assert_eq!(answer.header("content-range"), sent.as_deref(), "{headers:?}");
        assert!(answer.status == status && answer.body == script[bytes], "{headers:?}");
    }
    for range in ["bytes=50000-", "bytes=60000-70000", "bytes=-0"] {
        let answer = get(client, path, &[("range", range)]).await;
        assert_eq!(answer.header("content-range"), Some("bytes */50000"));
        answer.refused(416, "out_of_range");
    }
    get(client, path, &[("if-match", &weak)]).await.refused(412, "failed_precondition");
}

#[tokio::test]
async fn files_are_deployed_and_rolled_back_with_their_module() {
    let site = Site::new("prefix = \"/app/\"");
    let host = site.deployed().await;
    assert_eq!(host.services.get("/app").await.header("location"), Some("/app/"));
    for path in ["/", "/appindex.html", "/app/missing"] {
        assert_eq!(get(&host.services, path, &[PAGE]).await.status, 404, "{path}");
    }
    let first = host.services.get("/app/").await;
    let known = [("if-none-match", first.header("etag").expect("an ETag"))];
    site.write("dist/index.html", "next");
    site.write("dist/new.txt", "new");
    let said = host.stead(&["deploy", site.dir()]).await.ok().stderr;
    assert!(said.contains("/app serves 2 static files of site.wasm"), "{said}");
    assert_eq!(get(&host.services, "/app/", &known).await.text(), "next");

    let other = fs::read(files::guest("chat")).expect("a module");
    site.write("other.wasm", [other, section("/app", None, vec![packed("a")])].concat());
    refused(&host.stead(&["deploy", &format!("{}/other.wasm", site.dir())]).await, "/app");
    site.write(PROJECT_FILE, "");
    refused(&host.stead(&["deploy", site.dir()]).await, "route-removed");

    host.stead(&["rollback"]).await.ok();
    assert_eq!(host.services.get("/app/new.txt").await.status, 404);
    drop(site);
    let host = host.kill_and_restart().await;
    assert_eq!(get(&host.services, "/app/", &known).await.status, 304);
    let listed = host.stead(&["services", "--format", "json"]).await.ok().json();
    assert_eq!(listed["static_folders"][0]["files"], 1, "{listed}");
}

#[tokio::test]
async fn a_folder_that_cannot_be_served_fails_the_build_with_the_reason() {
    let site = Site::new("");
    let build = async || stead(&["build", "--no-check", site.dir()]).await;
    build().await.ok();
    let module = || fs::read(site.path(".stead/site.wasm")).expect("a module");
    let before = module();
    site.write("dist/.env", "");
    for (target, reason) in [
        ("../package.json", "outside the folder or hidden"),
        (".env", "outside the folder or hidden"),
        (".", "links to a folder that contains it"),
        ("nothing", "\"link\" is a broken link"),
    ] {
        symlink(target, site.path("dist/link")).expect("a link");
        refused(&build().await, reason);
        fs::remove_file(site.path("dist/link")).expect("removed");
    }
    site.write("empty/.gitkeep", "");
    site.write("large/film.mp4", "");
    let film = fs::File::create(site.path("large/film.mp4")).expect("a file");
    film.set_len(STATIC_BYTES_MAX as u64 + 1).expect("grown");
    for (keys, reason) in [
        ("folder = '.'", "would publish the project's source"),
        ("folder = '.stead'", "the module is written there"),
        ("folder = '/dist'", "must be relative"),
        ("folder = 'public'", "no such folder"),
        ("folder = 'empty'", "has no files"),
        ("folder = 'large'", "The largest file is \"film.mp4\""),
        ("foldr = 'dist'", "did you mean folder?"),
        ("folder = 'dist'\nsecrets = []", "move that line above"),
        ("folder = 'dist'\nprefix = '/a b'", "in static.prefix"),
        ("folder = 'dist'\nfallback = true", "static.fallback is no text"),
        ("folder = 'dist'\nfallback = '../package.json'", "for static.fallback"),
        ("folder = 'dist'\nimmutable = ['assets']", "correct static.immutable"),
    ] {
        site.write(PROJECT_FILE, format!("[static]\n{keys}"));
        refused(&build().await, reason);
    }
    assert!(module() == before, "a failed build changes nothing");
}

#[tokio::test]
async fn files_that_visitors_will_not_get_are_named() {
    let site = Site::new("immutable = ['assets']");
    let private = [
        ("_worker.js/chunks/a.mjs", "_worker.js"),
        ("_worker.js.map", "_worker.js.map"),
        ("_headers", "_headers"),
        ("assets/.pnpm-1.js", "assets/.pnpm-1.js"),
        ("assets/a.map", "assets/a.map"),
        ("drafts/a/b.html", "drafts/a"),
        ("functions/api/pay.ts", "functions"),
        ("mail.php", "mail.php"),
        ("server/entry.mjs", "server"),
    ];
    for (file, _) in private {
        site.write(&format!("dist/{file}"), "onRequest hunter2");
    }
    let public =
        ["assets/logo.svg", "assets/worker.js", "docs/server/index.js", "a.php/index.html"];
    for file in public {
        site.write(&format!("dist/{file}"), "old");
    }
    site.write("dist/.assetsignore", "# private\r\n**/*.map\r\ndrafts/**\r\n[ab].txt");
    symlink("mail.php", site.path("dist/alias")).expect("a link");
    let host = Host::start().await;
    let built = stead(&["build", "--no-check", site.dir()]).await.ok().stderr;
    let module = format!("{}/.stead/site.wasm", site.dir());
    assert_eq!(memchr::memmem::find(&fs::read(&module).expect("a module"), b"hunter2"), None);
    for said in [built, host.stead(&["deploy", &module]).await.ok().stderr] {
        for name in private.map(|(_, name)| name).iter().chain(&["alias", "[ab].txt"]) {
            assert!(said.contains(&format!("{name:?}")), "{name}: {said}");
        }
    }
    for file in public {
        assert_eq!(host.services.get(&format!("/{file}")).await.text(), "old");
    }

    site.write("dist/assets/logo.svg", "new");
    site.write("dist/index.html", "new");
    for command in [&["deploy", site.dir()][..], &["rollback"]] {
        let said = host.stead(command).await.ok().stderr;
        assert!(said.contains("logo.svg") && said.matches("immutable").count() == 1, "{said}");
    }
}

#[tokio::test]
async fn a_server_in_an_unknown_layout_is_left_out_unless_a_page_names_it() {
    let site = Site::new("");
    let private = [
        (
            "edge/main.mjs",
            "import '../lib/keys'; import '../lib/both.js'; export default { fetch() {} }",
        ),
        ("edge/main.mjs.map", ""),
        ("edge/main.mjs.gz", ""),
        ("lib/keys.js", ""),
    ];
    for (file, code) in private {
        site.write(&format!("dist/{file}"), format!("{code} // hunter2"));
    }
    site.write("dist/lib/both.js", "// for both sides");
    site.write("dist/docs/sample.js", "import 'node:fs' // for download");
    site.write("dist/docs/a.html", "<script src=/lib/both.js></script><a href=sample.js>");
    let said = stead(&["build", "--no-check", site.dir()]).await.ok().stderr;
    for (file, _) in private {
        assert!(said.contains(&format!("{file:?} is left out")), "{file}: {said}");
    }
    assert!(said.contains("sample.js\" looks like a server's code"), "{said}");
    let module = fs::read(site.path(".stead/site.wasm")).expect("a module");
    let has = |text: &str| memchr::memmem::find(&module, text.as_bytes()).is_some();
    assert_eq!(["hunter2", "for both sides", "for download"].map(has), [false, true, true]);
}

#[tokio::test]
async fn a_worker_in_the_syntax_of_a_service_worker_is_left_out_or_has_a_warning() {
    let site = Site::new("prefix = '/app'");
    let listener = "(()=>{addEventListener('fetch',answer)})();";
    for file in ["worker.js", "second.js", "edge.js", "service-worker.js"] {
        site.write(&format!("dist/{file}"), listener);
    }
    site.write("wrangler.toml", "main = 'dist/worker.js'");
    site.write("dist/wrangler.jsonc", r#"{ /* the entry */ "main": "./second.js", }"#);
    site.write("dist/index.html", "<script>start('offline.js')</script>");
    site.write("dist/cron.js", "addEventListener('scheduled', run)");
    site.write("dist/offline.js", format!("{listener} oninstall = () => keep(['edge.js'])"));
    site.write("dist/start.js", "navigator.serviceWorker.register('/app/service-worker.js?v=2')");
    let said = stead(&["build", "--no-check", site.dir()]).await.ok().stderr;
    for file in ["worker.js", "second.js", "cron.js"] {
        assert!(said.contains(&format!("{file:?} is left out")), "{file}: {said}");
    }
    assert!(said.contains("edge.js\" is published, but may be"), "{said}");
    assert!(!said.contains("service-worker.js") && !said.contains("offline.js"), "{said}");
}

#[tokio::test]
async fn no_namesake_copy_or_stage_publishes_a_worker_in_silence() {
    let site = Site::new("");
    let listener = "addEventListener('fetch', answer)";
    let private = [
        ("worker.js", listener),
        ("worker.js.bak", listener),
        ("worker.js~", listener),
        ("split.js", ""),
        ("wrangler.staging.toml", "env.staging.main = 'worker.js'"),
        ("gone.js.map", r#"{"sourcesContent": ["export default { fetch() {} }"]}"#),
    ];
    let doubtful = [
        ("edge.js", listener),
        ("edge.js.r12", listener),
        ("both.js", "onfetch = answer; oninstall = keep"),
        ("notes.old", ""),
        ("packed.js.gz", ""),
        ("moved.js", listener),
        ("lone.js.map", r#"{"sourcesContent": ["run()"]}"#),
    ];
    let public = [
        ("app.js", "navigator.serviceWorker.register('/js/edge.js'); new Worker('/js/worker.js')"),
        ("app.js.map", r#"{"sourcesContent": ["run()"]}"#),
        ("js/edge.js", listener),
        ("js/worker.js", ""),
        ("app.js.gz", ""),
        ("start.js", "navigator.serviceWorker.register('/missing/moved.js')"),
        ("wrangler-jeans.json", "{}"),
    ];
    for (file, text) in private.iter().chain(&doubtful).chain(&public) {
        site.write(&format!("dist/{file}"), text);
    }
    site.write("wrangler.test.json", r#"{"env": {"test": {"main": "dist\\split.js"}}}"#);
    let said = stead(&["build", "--no-check", site.dir()]).await.ok().stderr;
    for (file, _) in private {
        assert!(said.contains(&format!("{file:?} is left out")), "{file}: {said}");
    }
    for (file, _) in doubtful {
        assert!(said.contains(&format!("{file:?} is published, but")), "{file}: {said}");
    }
    for (file, _) in public {
        assert!(!said.contains(&format!("{file:?}")), "{file}: {said}");
    }
}

#[tokio::test]
async fn the_json_of_a_deploy_has_the_warnings_of_its_build() {
    let site = Site::new("");
    let builder = "node_modules/@stead/sdk/bin/build.js";
    let code = fs::read_to_string(site.path(builder)).expect("a builder");
    site.write(builder, format!("{code} console.error('warning: of the builder');"));
    site.write("dist/.env", "");
    let host = Host::start().await;
    for command in ["verify", "deploy"] {
        let printed = host.stead(&[command, site.dir(), "--format", "json"]).await.ok().stdout;
        let result: serde_json::Value = serde_json::from_str(&printed).expect("JSON");
        assert_eq!(result["warnings"][0], "of the builder", "{result}");
        assert_eq!(result["warnings"].to_string().matches(".env").count(), 1, "{result}");
    }
}

#[tokio::test]
async fn an_application_describes_itself_in_place_of_the_host() {
    let site = Site::new("");
    site.write("dist/openapi.json", "{}");
    let host = site.deployed().await;
    let own = host.services.get("/openapi.json").await;
    assert_eq!(own.text(), "{}");
    let known = ("if-none-match", own.header("etag").expect("an ETag"));
    assert_eq!(get(&host.services, "/openapi.json", &[known]).await.status, 304);
    assert!(host.services.get("/openapi.json?host").await.ok()["paths"].is_object());
}

fn packed(path: &str) -> PackedFile {
    PackedFile { path: path.into(), ..Default::default() }
}

#[tokio::test]
async fn the_host_checks_a_folder_that_another_program_has_packed() {
    let host = Host::start().await;
    let code = fs::read(files::guest("shopping-cart")).expect("a module");
    let of = |paths: &[&str]| section("/", None, paths.iter().copied().map(packed).collect());
    let many = (0..=STATIC_FILES_MAX).map(|number| packed(&number.to_string())).collect();
    let mut damaged = of(&["a"]);
    *damaged.last_mut().expect("a byte") = 0xff;
    let file = host.dir().join("packed.wasm").display().to_string();
    for (folder, reason) in [
        (of(&["../a"]), "outside the folder"),
        (of(&["/other.test/index.html"]), "outside the folder"),
        (of(&["\\other.test/index.html"]), "has a backslash"),
        (of(&["a/.env"]), "is hidden"),
        (of(&["\u{e9}", "e\u{301}"]), "two files are named"),
        (of(&["a"]).repeat(2), "more than one folder"),
        (section("/", Some("a"), Vec::new()), "the fallback page \"a\" is missing"),
        (section("/", None, many), "more than 10000 files"),
        (damaged, "damaged"),
    ] {
        fs::write(&file, [&code[..], &folder].concat()).expect("written");
        refused(&host.stead(&["deploy", &file]).await, reason);
    }
}

#[tokio::test]
async fn stead_dev_deploys_changed_files_without_building_the_code() {
    let site = Site::new("");
    let mut command = Command::new(files::binary());
    command.env("STEAD_CACHE", files::cache());
    let mut dev = Dev::start(command, site.0.path(), &[]);
    assert_eq!(dev.client().await.get("/").await.text(), "home");
    // A bundler removes its output first.
    fs::remove_dir_all(site.path("dist")).expect("removed");
    dev.says("the code from before still serves").await;
    site.write("dist/app.js", "new");
    assert_eq!(dev.client().await.get("/app.js").await.text(), "new");
    site.write("dist/edge.js", "edge");
    assert_eq!(dev.client().await.get("/edge.js").await.text(), "edge");
    site.write("wrangler.toml", "main = 'dist/edge.js'");
    assert_eq!(dev.client().await.get("/edge.js").await.status, 404);
    let builds = || fs::read_to_string(site.path("builds.log")).expect("a log");
    assert_eq!(builds(), "built ");
    site.write("src/index.js", "");
    dev.says("site is the same as before").await;
    assert_eq!(builds(), "built built ");
    dev.interrupt().await;
}

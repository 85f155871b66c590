//! Measures the time from a saved edit to the new response under `stead dev`, without and with large packages.

use std::fs;
use std::path::Path;
use std::time::Instant;

use anyhow::ensure;
use serde_json::json;
use stead_tests::cli::run;
use stead_tests::dev::Dev;
use stead_tests::files;
use tempfile::TempDir;
use tokio::process::Command;

use crate::Settings;
use crate::report::{Result, Unit};

/// Each edit puts another text in its place.
const TEXT: &str = "TEXT";
const SOURCE_FILE: &str = "src/index.ts";
const SMALL: &str = r#"export default { fetch: () => new Response("TEXT") };"#;
const LARGE: &str = r#"import { createSchema, createYoga } from "graphql-yoga";
import { Hono } from "hono";
import { createElement } from "react";
import { renderToString } from "react-dom/server";
import { z } from "zod";

const Visitor = z.object({ name: z.string() });
const resolvers = { Query: { hello: () => "world" } };
const yoga = createYoga({ schema: createSchema({ typeDefs: "type Query { hello: String }", resolvers }) });

const app = new Hono();
app.get("/", (c) => c.text("TEXT"));
app.get("/page", (c) => c.html(renderToString(createElement("h1", null, Visitor.parse(c.req.query()).name))));
app.all("/graphql", (c) => yoga.fetch(c.req.raw));
export default app;
"#;
const LARGE_PACKAGES: [(&str, &str); 8] = [
    ("@types/react", "19.3.4"),
    ("@types/react-dom", "19.3.0"),
    ("graphql", "16.16.0"),
    ("graphql-yoga", "5.24.6"),
    ("hono", "4.13.28"),
    ("react", "19.3.1"),
    ("react-dom", "19.3.1"),
    ("zod", "4.6.7"),
];

/// A project under `stead dev`, and the times of its edits.
struct EditedProject {
    dev: Dev,
    dir: TempDir,
    source: &'static str,
    edits: Result,
    builds: Result,
}

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let mut small = EditedProject::start("small handler", SMALL, &[]).await?;
    let mut large = EditedProject::start("large packages", LARGE, &LARGE_PACKAGES).await?;
    let mut whole_builds = Result::new("`stead build`, small handler", Unit::Ms);
    for round in 0..settings.starts {
        for project in [&mut small, &mut large] {
            // The developer thinks.
            tokio::time::sleep(settings.time / 2).await;
            project.edit(&format!("edit {round}")).await?;
        }
        let start = Instant::now();
        run(stead(small.dir.path()).args(["build", "--no-check"])).await.ok();
        whole_builds.value(elapsed_ms(start));
    }
    for edits in [&mut small.edits, &mut large.edits] {
        let to_rebuild = edits.compared(&small.builds, "the small rebuild");
        let to_build = edits.compared(&whole_builds, "`stead build`");
        edits.note = Some(format!("{to_rebuild}, {to_build}"));
    }
    small.dev.interrupt().await;
    large.dev.interrupt().await;
    Ok(vec![small.edits, large.edits, small.builds, large.builds, whole_builds])
}

impl EditedProject {
    async fn start(
        name: &str,
        source: &'static str,
        packages: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        eprintln!("  {name}");
        let dir = tempfile::tempdir()?;
        let sdk = format!("file:{}", packed_sdk(dir.path()).await?);
        let mut dependencies = json!({"@stead/sdk": sdk, "typescript": "7.1.2"});
        for &(package, version) in packages {
            dependencies[package] = json!(version);
        }
        let manifest = json!({"name": "app", "type": "module", "dependencies": dependencies});
        let types = json!({"extends": "@stead/sdk/tsconfig.json", "include": ["src"]});
        fs::write(dir.path().join("package.json"), manifest.to_string())?;
        fs::write(dir.path().join("tsconfig.json"), types.to_string())?;
        fs::create_dir(dir.path().join("src"))?;
        fs::write(dir.path().join(SOURCE_FILE), source)?;
        let mut dev = Dev::start(stead(dir.path()), dir.path(), &[]);
        dev.client().await;
        let edits = Result::new(&format!("edit to response, {name}"), Unit::Ms);
        let builds = Result::new(&format!("rebuild, {name}"), Unit::Ms);
        Ok(Self { dev, dir, source, edits, builds })
    }

    async fn edit(&mut self, text: &str) -> anyhow::Result<()> {
        let saved = Instant::now();
        fs::write(self.dir.path().join(SOURCE_FILE), self.source.replace(TEXT, text))?;
        self.dev.says("building app").await;
        let noticed = Instant::now();
        self.dev.says("deploying app").await;
        self.builds.value(elapsed_ms(noticed));
        let response = self.dev.client().await.get("/").await.text();
        self.edits.value(elapsed_ms(saved));
        ensure!(response == text, "after the edit, the handler responds with {response:?}");
        Ok(())
    }
}

/// Projects have the SDK as an archive. With a link to it, `stead dev` would watch all its files.
async fn packed_sdk(dir: &Path) -> anyhow::Result<String> {
    let mut pack = Command::new("npm");
    pack.args(["pack", "--silent", "--ignore-scripts"]).arg(files::source("guest-sdk/typescript"));
    let packed = pack.current_dir(dir).output().await?;
    ensure!(
        packed.status.success(),
        "npm pack failed: {}",
        String::from_utf8_lossy(&packed.stderr)
    );
    Ok(String::from_utf8(packed.stdout)?.trim().to_owned())
}

fn stead(dir: &Path) -> Command {
    let mut command = Command::new(files::binary());
    command.current_dir(dir).env("STEAD_CACHE", files::cache());
    command
}

fn elapsed_ms(start: Instant) -> f64 {
    start.elapsed().as_secs_f64() * 1_000.0
}

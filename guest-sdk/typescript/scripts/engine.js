// Compiles the crate in engine/ to dist/engine.wasm.

import { spawnSync } from "node:child_process";
import { copyFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";

// Projects commit the engine, so it names no folder of this machine.
const remap = `--remap-path-prefix=${join(process.env.CARGO_HOME ?? join(homedir(), ".cargo"), "registry")}=registry`;
const flags = `--config=target.wasm32-unknown-unknown.rustflags=${JSON.stringify([remap])}`;

const { status, stdout } = spawnSync("cargo", ["build", "--release", "--locked", flags, "--message-format=json-render-diagnostics"], {
  cwd: new URL("../engine", import.meta.url),
  // These would replace the flags in engine/.cargo/config.toml.
  env: { ...process.env, RUSTFLAGS: undefined, CARGO_ENCODED_RUSTFLAGS: undefined },
  stdio: ["ignore", "pipe", "inherit"],
  encoding: "utf8",
});
if (status !== 0) {
  console.error("the engine was not built; it needs cargo with the target wasm32-unknown-unknown, and clang");
  process.exit(1);
}
const files = stdout.trim().split("\n").flatMap((line) => JSON.parse(line).filenames ?? []);
copyFileSync(files.find((file) => file.endsWith("stead_engine.wasm")), new URL("../dist/engine.wasm", import.meta.url));

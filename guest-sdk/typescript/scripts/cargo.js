// Compiles crates to WebAssembly.

import { spawnSync } from "node:child_process";
import { homedir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

// Projects commit what is built, so it names no folder of this machine.
const registry = join(process.env.CARGO_HOME ?? join(homedir(), ".cargo"), "registry");
const patched = fileURLToPath(new URL("../../../target/engine", import.meta.url));
const remaps = [`--remap-path-prefix=${registry}=registry`, `--remap-path-prefix=${patched}=patched`];
const flags = `--config=target.wasm32-unknown-unknown.rustflags=${JSON.stringify(remaps)}`;

/**
 * @param {string} folder a workspace in this package
 * @param {string[]} more arguments for cargo
 * @returns {string[]} the .wasm files
 */
export function compile(folder, more) {
  const { status, stdout } = spawnSync("cargo", ["build", "--release", flags, "--message-format=json-render-diagnostics", ...more], {
    cwd: new URL(`../${folder}`, import.meta.url),
    // These would replace the flags in .cargo/config.toml.
    env: { ...process.env, RUSTFLAGS: undefined, CARGO_ENCODED_RUSTFLAGS: undefined },
    stdio: ["ignore", "pipe", "inherit"],
    encoding: "utf8",
    maxBuffer: Infinity,
  });
  if (status !== 0) {
    console.error(`${folder}/ was not built; it needs cargo with the target wasm32-unknown-unknown, and clang`);
    process.exit(1);
  }
  const files = stdout.trim().split("\n").flatMap((line) => JSON.parse(line).filenames ?? []);
  return files.filter((file) => file.endsWith(".wasm"));
}

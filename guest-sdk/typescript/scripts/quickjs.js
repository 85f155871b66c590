// Copies the crate rquickjs-sys to where engine/.cargo/config.toml looks for it, with the changes in engine/quickjs.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { applyPatch, parsePatch } from "diff";

const sdk = fileURLToPath(new URL("..", import.meta.url));
const changes = join(sdk, "engine/quickjs");
const copy = join(sdk, "../../target/engine/rquickjs-sys");

/** @returns {string} the folder of the published crate */
function original() {
  // Outside engine/, cargo does not look for the copy.
  const options = ["metadata", "--format-version=1", "--locked", "--filter-platform=wasm32-unknown-unknown", "--manifest-path=engine/Cargo.toml"];
  /** @type {{ packages: { name: string, manifest_path: string }[] }} */
  const { packages } = JSON.parse(execFileSync("cargo", options, { cwd: sdk, encoding: "utf8", maxBuffer: Infinity }));
  const crate = packages.find(({ name }) => name === "rquickjs-sys");
  if (!crate) throw new Error("the engine does not depend on rquickjs-sys");
  return dirname(crate.manifest_path);
}

const source = original();
const hash = createHash("sha256").update(source);
for (const name of readdirSync(changes).sort()) hash.update(readFileSync(join(changes, name)));
// The crate's build script watches this folder, and not its sources.
const stamp = join(copy, "wasm-shim/include", hash.digest("hex"));

if (!existsSync(stamp)) {
  rmSync(copy, { recursive: true, force: true });
  cpSync(source, copy, { recursive: true });
  cpSync(changes, join(copy, "stead"), { recursive: true });
  for (const patch of parsePatch(readFileSync(join(changes, "hooks.patch"), "utf8").replaceAll("\r\n", "\n"))) {
    const file = join(copy, "quickjs", String(patch.newFileName));
    const patched = applyPatch(readFileSync(file, "utf8"), patch);
    if (patched === false) throw new Error(`engine/quickjs/hooks.patch does not fit ${patch.newFileName} of this QuickJS; adapt it`);
    writeFileSync(file, patched);
  }
  writeFileSync(stamp, "");
}

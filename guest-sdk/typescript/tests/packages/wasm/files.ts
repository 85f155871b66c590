// The .wasm files of these tests, which are compiled when they run.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import loadWabt from "wabt";

const wabt = await loadWabt();

export const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

export function fromText(text: string): Uint8Array {
  // It reads a string as Latin-1.
  const module = wabt.parseWat("test.wat", new Uint8Array(Buffer.from(text)), { threads: true, exceptions: true });
  return module.toBinary({ write_debug_names: true }).buffer;
}

export function fromRust(name: string): Uint8Array {
  const dir = mkdtempSync(join(tmpdir(), "stead-rust-"));
  try {
    const out = join(dir, "out.wasm");
    execFileSync("rustc", ["--edition=2024", "--target=wasm32-unknown-unknown", "--crate-type=cdylib", "-O", "-o", out, pathOf(name)], { cwd: pathOf(".") });
    return readFileSync(out);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

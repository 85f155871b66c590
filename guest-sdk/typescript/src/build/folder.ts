// The folder of generated code. People and other generators may have files in it too.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { Failure } from "./failure.js";

const IGNORE_HEAD = "# Written by `stead build`.\n";

/** The first line of the files for a .proto, which is named without its ending. */
export const headOf = (proto: string): string => `// Generated from ${proto}.proto by \`stead build\`. Changes are lost.`;

/** Writes files that have changed, so that nobody who watches them is disturbed, and removes what is left of earlier ones. */
export function write(dir: string, files: ReadonlyMap<string, string>): void {
  const read = (name: string) => (existsSync(join(dir, name)) ? readFileSync(join(dir, name), "utf8") : undefined);
  const isForeign = (name: string) => {
    const proto = name.replace(/\.(js|d\.ts)$/, "");
    return proto === name || read(name)?.startsWith(headOf(proto)) === false;
  };
  const taken = [...files.keys()].find(isForeign);
  if (taken) throw new Failure(`${relative(".", join(dir, taken))} was not written by \`stead build\`, which needs its name; move it`);
  const all = new Map(files);
  const ignored = read(".gitignore") ?? IGNORE_HEAD;
  if (ignored === "*\n" || ignored.startsWith(IGNORE_HEAD)) {
    all.set(".gitignore", IGNORE_HEAD + [".gitignore", ...files.keys()].map((name) => `/${name}\n`).join(""));
  }
  for (const [name, text] of all) {
    if (read(name) === text) continue;
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), text);
  }
  for (const entry of readdirSync(dir, { recursive: true, withFileTypes: true })) {
    const name = relative(dir, join(entry.parentPath, entry.name)).replaceAll(sep, "/");
    if (entry.isFile() && !all.has(name) && !isForeign(name)) rmSync(join(dir, name));
  }
}

// Keeps what was derived from Node.js, which takes about a second for each locale, so that the next build only reads it.

import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { isatty } from "node:tty";
import { readLibrary } from "../library.js";
import type { Project } from "../project.js";

const QUIET_MS = 2000;

export type Cached = <T>(key: unknown, make: () => T) => T;

export function cacheOf(project: Project): Cached {
  const folder = join(project.dir, "node_modules/.cache/stead");
  const makers = createHash("sha256").update(JSON.stringify(process.versions)).update(readLibrary("zones"));
  for (const code of [new URL("./", import.meta.url), new URL("../../platform/intl/", import.meta.url)]) {
    for (const name of readdirSync(code).sort()) if (name.endsWith(".js")) makers.update(readFileSync(new URL(name, code)));
  }
  const begin = performance.now();
  let isAnnounced = false;
  return (key, make) => {
    const file = join(folder, `intl-${makers.copy().update(JSON.stringify(key)).digest("hex").slice(0, 32)}.json`);
    try {
      return JSON.parse(readFileSync(file, "utf8"));
    } catch {
      if (!isAnnounced && isatty(2) && performance.now() - begin > QUIET_MS) {
        isAnnounced = true;
        writeSync(2, "deriving the data of locales from Node.js; later builds reuse it\n");
      }
      const made = make();
      keep(folder, file, JSON.stringify(made));
      return made;
    }
  };
}

function keep(folder: string, file: string, text: string): void {
  try {
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${file}.${process.pid}`, text);
    renameSync(`${file}.${process.pid}`, file);
  } catch {
    // A build in a folder that cannot be written is only slower.
  }
}

// What a project says about itself.

import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { readText } from "../text-file.js";
import { Failure } from "./failure.js";

export interface Project {
  dir: string;
  /** That of the package, or else of its folder, as a name in protobuf. */
  name: string;
  /** The file whose default export lists the functions, relative to `dir`. */
  entry: string;
  /** The folder for generated code, relative to `dir`: beside the entry. */
  generated: string;
  /** Further conditions of the `exports` of packages. */
  conditions: string[];
  warnings: string[];
}

const SETTINGS = ["entry", "conditions", "locales", "intl"];

const ENTRIES = ["src/index.ts", "src/index.js", "index.ts", "index.js"];

export function readProject(dir: string): Project {
  const file = join(dir, "package.json");
  let said: unknown;
  let conditions: unknown;
  let name: string;
  let unknown: string[];
  try {
    const fields = JSON.parse(readText(file));
    said = fields.stead?.entry;
    conditions = fields.stead?.conditions ?? [];
    unknown = typeof fields.stead === "object" ? Object.keys(fields.stead ?? {}).filter((key) => !SETTINGS.includes(key)) : [];
    name = String(fields.name || basename(dir)).replace(/^@/, "").replace(/\W|^(?=\d)/g, "_");
  } catch (error) {
    throw new Failure(`package.json cannot be read: ${(error as Error).message}`);
  }
  if (!Array.isArray(conditions) || conditions.some((condition) => typeof condition !== "string")) {
    throw new Failure('"stead": { "conditions" } in package.json has to be a list of names, such as ["workerd"]');
  }
  const entry = said === undefined ? ENTRIES.find((name) => existsSync(join(dir, name))) : String(said);
  if (entry === undefined) {
    throw new Failure(`there is no ${ENTRIES[0]}; create it, or name another file in package.json: "stead": { "entry": "lib/cart.ts" }`);
  }
  if (!existsSync(join(dir, entry))) throw new Failure(`${entry}, which package.json names as "stead": { "entry" }, does not exist`);
  const warnings = unknown.map((key) => `package.json: "stead": { "${key}" } is ignored; the settings are ${SETTINGS.join(", ")}`);
  return { dir, name, entry, conditions, warnings, generated: relative(dir, join(dir, dirname(entry), "gen")) };
}

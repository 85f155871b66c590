// Has TypeScript check the project, if it has one: the bundler only removes types.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { Failure } from "./failure.js";
import { withoutGoTrace } from "./go-tools.js";
import type { WarmTypes } from "./warm-types.js";

/** An expected error has not occurred. Any type that a later SDK adds can cause that, and must not break a build. */
const UNUSED_DIRECTIVE = /error (?=TS2578:)/g;
/** The bundler reports such a file if it is really missing. */
const UNTYPED_FILE = /error TS2307: Cannot find module '(.*(?:\.(?:html|txt|sql|bin)|\?raw))' .*/g;
const FILE_TYPES = 'warning TS2307: $1 has no type; begin this file with /// <reference types="@stead/sdk/files" />';

/** Throws the compiler's report. `warm` saves the start of a compiler if there is nothing to report. */
export async function typecheck(dir: string, warm?: WarmTypes): Promise<void> {
  const settings = join(dir, "tsconfig.json");
  if (!existsSync(settings)) return;
  const compiler = compilerOf(dir);
  if (!compiler) return void process.stderr.write("types are not checked: run `npm install --save-dev typescript`\n");
  if (await warm?.isClean(settings)) return;
  const ended = promisify(execFile)(process.execPath, [compiler, "--noEmit", "--pretty", "false"], { cwd: dir });
  const report = await ended.then(() => "", ({ stdout, stderr, message }): string => stdout + stderr || message);
  if (!report) return;
  const plain = withPlainPlaces(report).replace(UNUSED_DIRECTIVE, "warning ").replace(UNTYPED_FILE, FILE_TYPES);
  const isHarmless = plain.split("\n").every((line) => line.includes(": warning TS"));
  if (!isHarmless) throw new Failure(withHints(plain));
  process.stderr.write(`${plain}\n`);
}

/** The project's own `tsc`, if it is installed. */
export function compilerOf(dir: string): string | undefined {
  try {
    return join(dirname(createRequire(join(dir, "package.json")).resolve("typescript/package.json")), "bin/tsc");
  } catch {
    return undefined;
  }
}

/** The compiler's own hint is only in its coloured report. Without it, these errors do not mention `await`. */
const TAKES_PROMISE_FOR_RESULT = /^\S.*error TS\d+: (Property '.*' does not exist on type|Type|Argument of type) 'Promise<.*$/gm;

const withHints = (report: string): string => report.replace(TAKES_PROMISE_FOR_RESULT, "$& Is an `await` missing? Only actions and workflows can await.");

/** The compiler's report, with places as `file:line:column`. */
export const withPlainPlaces = (report: string): string => withoutGoTrace(report).trimEnd().replace(/^(\S.*?)\((\d+),(\d+)\): /gm, "$1:$2:$3: ");

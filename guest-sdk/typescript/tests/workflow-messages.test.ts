// The messages in src/workflow/messages.ts are what the generator makes of their .proto.
// `npx vitest run workflow-messages --update` writes them.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { writeProject } from "./project.js";

const PROTO = new URL("../../../proto/stead/workflow/v1/workflow.proto", import.meta.url);
const MESSAGES = "../src/workflow/messages.ts";
const END = "// The end of what is generated.\n";
const HEAD = `// Generated from stead/workflow/v1/workflow.proto by tests/workflow-messages.test.ts, except for the last lines.

import { Any } from "../protobuf/google.js";
import { message as $message } from "#codec";
import type { Events, MessageType as $MessageType } from "../protobuf/types.js";

`;

/** Under its own name the file would get no code, because the SDK has it. */
function generated(): { js: string; types: string } {
  const dir = mkdtempSync(join(tmpdir(), "stead-messages-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeProject(dir, { "proto/copy.proto": readFileSync(PROTO), "src/index.js": "" });
  execFileSync(process.env["STEAD_BINARY"] || "stead", ["generate", dir], { stdio: "pipe" });
  const read = (name: string) => readFileSync(join(dir, "src/gen", name), "utf8");
  return { js: read("copy.js"), types: read("copy.d.ts") };
}

/** The generator writes values and types into two files, and the SDK's source is TypeScript. */
function asTypeScript(js: string, types: string): string {
  const values = new Map<string, string>();
  for (const [, name, value] of js.matchAll(/^export const (\w+) = ([^;]+);$/gm)) values.set(name, value);
  return types
    .replace(/^.*?\n\n.*?\n\n/s, HEAD)
    .replace(
      /^export declare const (\w+)(.*);$/gm,
      (_, name, type) => `export const ${name}${type} = ${values.get(name)};`,
    )
    .replaceAll("export declare enum", "export enum")
    .replaceAll("{\n}", "{}");
}

test("the messages of workflows are those of the .proto", async () => {
  const { js, types } = generated();
  const present = readFileSync(new URL(MESSAGES, import.meta.url), "utf8");
  const rest = present.slice(present.indexOf(END));
  await expect(`${asTypeScript(js, types)}\n${rest}`).toMatchFileSnapshot(MESSAGES);
});

// Runs the exports of a file of cases in the engine, built as users' code is, and in Node.

import { fileURLToPath } from "node:url";
import { beforeAll, expect, test } from "vitest";
import { Component } from "../component.js";
import { buildOnce, type Files, HEAD } from "../project.js";
import { outcomeOf } from "./shown.js";

/** `value` is as `shown.js` writes it: what JSON can carry stays as it is. */
export type Outcome = { value: unknown } | { thrown: string; message: string };

export interface InEngine {
  /** Calls an export in an action. The arguments travel as JSON. */
  run(name: string, ...values: unknown[]): Outcome;
  /** What the build has printed. */
  stderr: string;
  bytes: number;
  memoryBytes(): number;
}

/** `files` are further ones of the project, such as its package.json. Instead of a URL, `cases` may be the path of one from `src`. */
export function inEngine(cases: URL | string, files: Files = {}): InEngine {
  const path = (url: URL | string) => JSON.stringify(typeof url === "string" ? url : fileURLToPath(url));
  const source = `${HEAD}import * as cases from ${path(cases)};
import { outcomeOf } from ${path(new URL("./shown.js", import.meta.url))};
class Cases {
  async add(ctx, { text }) {
    const [name, ...values] = JSON.parse(text);
    return { text: JSON.stringify(await outcomeOf(() => cases[name](...values))) };
  }
  read() {}
}
export default action(Cases, { service: Notes });`;
  const { stderr, component } = buildOnce({ "src/index.js": source, ...files });
  let instance = new Component(component);
  const run = (...call: unknown[]): Outcome => {
    const result = instance.act("test.Notes", "Add", noteOf(JSON.stringify(call)));
    if ("reply" in result) return JSON.parse(textOf(result.reply));
    instance = new Component(component);
    throw new Error(`${call[0]} has crashed: ${Object.values(result)[0]}`);
  };
  return { run, stderr, bytes: component.length, memoryBytes: () => instance.memoryBytes };
}

/** A test for each export: the values are equal, or the names of the errors. */
export async function sameAsNode(cases: URL, files: Record<string, string> = {}): Promise<() => InEngine> {
  let engine: InEngine;
  beforeAll(() => void (engine = inEngine(cases, files)), 300_000);
  for (const [name, run] of Object.entries(await import(fileURLToPath(cases)))) {
    test(`${name} is as in Node`, async () => {
      const [found, wanted] = [engine.run(name), await outcomeOf(run)];
      // A mistake in the case itself would be the same on both sides.
      if ("thrown" in wanted && !/throw|reject|refus|invalid|bad|error/i.test(name)) throw new Error(`${name} throws in Node: ${wanted.message}; if it should, say so in its name`);
      expect(found).toEqual("thrown" in wanted ? { ...wanted, message: expect.any(String) } : wanted);
    });
  }
  return () => engine;
}

function noteOf(text: string): Uint8Array {
  const bytes = Buffer.from(text);
  const head = [10];
  let length = bytes.length;
  for (; length > 127; length >>= 7) head.push((length & 127) | 128);
  return Buffer.concat([Uint8Array.from([...head, length]), bytes]);
}

function textOf(note: Uint8Array): string {
  return Buffer.from(note.subarray(note.findIndex((byte, at) => at > 0 && byte < 128) + 1)).toString();
}

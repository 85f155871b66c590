// Where random bytes come from, in the engine and in the test kit.

import { generateKeyPairSync, randomBytes, randomInt, randomUUID } from "node:crypto";
import { nanoid } from "nanoid";
import { beforeAll, expect, test } from "vitest";
import { Ambient, within } from "../src/ambient.js";
import { type Method, workflow } from "../src/index.js";
import { message } from "../src/protobuf/codec.js";
import { service } from "../src/protobuf/service.js";
import { Random } from "../src/random.js";
import { workflowScenario } from "../src/testing/index.js";
import { Status } from "../src/workflow/messages.js";
import { Component } from "./component.js";
import { build, buildOnce, HEAD } from "./project.js";

type Note = { text: string };
const Note = message<Note, "test.Note">("test.Note", () => [[1, "text", "string"]]);
const Flows = service<{ $type: string; add: Method<Note, Status> }>("test.Flows", { add: ["Add", Note, Status, undefined, "start"] });

const SOURCE = `${HEAD}import { randomBytes } from "node:crypto";
import { value } from "@stead/sdk";
const attempt = (run) => { try { return run(); } catch (error) { return error.message; } };
const drawn = () => ({ id: crypto.randomUUID(), pool: attempt(() => randomBytes(256).length) });
class Entity {
  made = drawn();
  add() { return { text: JSON.stringify([this.made, attempt(drawn)]) }; }
  read() {}
}
export default value(Entity, { service: Notes, journal: "notes", state: Note });`;

let built: Uint8Array;
beforeAll(() => void (built = buildOnce({ "src/index.js": SOURCE }).component), 300_000);

function drawn(component: Component, id: string, seed = 0n) {
  const result = component.handle(component.create("test.Notes", id), "Add", new Uint8Array(), seed) as { reply: Uint8Array };
  return JSON.parse(Note.decode(result.reply).text);
}

test("a command's bytes come from the host and not from its seed, and a constructor's are the entity's own", () => {
  const component = new Component(built);
  const [ada, again, bob] = ["ada", "ada", "bob"].map((id) => drawn(component, id));
  expect(new Set([ada[1].id, again[1].id, bob[1].id, ada[0].id, bob[0].id]).size).toBe(5);
  expect(again[0].id).toBe(ada[0].id);
  expect([ada[0].pool, ada[1].pool]).toEqual([expect.stringContaining("at most 255 random bytes"), 256]);
});

test("a host whose bytes follow from the seed is refused", () => {
  const component = new Component(built);
  Reflect.set(component, "hostSeed", Buffer.from(BigUint64Array.of(new Random(7n).next()).buffer).readBigInt64BE());
  for (const id of ["ada", "bob"]) expect(drawn(component, id, 7n)[1]).toBe("this host has no secure random bytes; update it");
});

test("random bytes need no library", () => {
  expect(Buffer.from(built).includes("unable to authenticate") || Buffer.from(built).includes("a key of AES has")).toBe(false);
});

test("the build has no random bytes", { timeout: 300_000 }, () => {
  const { status, stderr } = build({ "src/index.js": `${SOURCE}\nglobalThis.key = crypto.randomUUID();` });
  expect([status, stderr]).toEqual([1, expect.stringContaining("no random bytes while a module is loaded")]);
});

test("in the test kit they follow the same rules", async () => {
  const seeded = <T>(seed: bigint, run: () => T) => within(new Ambient(0, seed), run);
  const ids = () => [crypto.randomUUID(), randomUUID(), randomBytes(8).toString("hex"), randomInt(2 ** 40), nanoid()];
  nanoid();
  expect(seeded(1n, ids)).toEqual(seeded(1n, ids));
  expect(new Set([...seeded(1n, ids), ...seeded(2n, ids), ...ids(), ...ids()]).size).toBe(20);
  expect(() => seeded(1n, () => crypto.getRandomValues(new Uint8Array(256)))).toThrow("at most 255 random bytes");
  expect(() => seeded(1n, () => generateKeyPairSync("ed25519"))).toThrow("needs secret random bytes");
  await expect(seeded(1n, () => crypto.subtle.generateKey("Ed25519", true, ["sign"]))).rejects.toThrow("needs secret random bytes");
});

test("a workflow under test can await crypto.subtle", async () => {
  class Flow {
    async run() {
      const key = await crypto.subtle.importKey("raw", new Uint8Array(1), "PBKDF2", false, ["deriveBits"]);
      const bits = await crypto.subtle.deriveBits({ name: "PBKDF2", hash: "SHA-1", salt: randomBytes(4), iterations: 20_000 }, key, 8);
      return { text: String(bits.byteLength) };
    }
  }
  workflow(Flow, { service: Flows, journal: "flow", result: Note });
  const flow = workflowScenario(Flow, "one");
  await flow.send(Flows.add({}));
  expect(flow.result).toEqual({ text: "1" });
});

// Asynchronous actions in the test kit.

import { expect, test } from "vitest";
import { action, type ActionContext, Code, Rejection } from "../src/index.js";
import { message } from "../src/protobuf/codec.js";
import { service } from "../src/protobuf/service.js";
import { actionScenario } from "../src/testing/index.js";

const Note = message<{ text: string }, "test.Note">("test.Note", () => [[1, "text", "string"]]);
const Notes = service("test.Notes", { run: ["Run", Note, Note], stream: ["Stream", Note, Note, "out"] });
const Other = service("test.Other", { slow: ["Slow", Note, Note], fast: ["Fast", Note, Note] });
const URL = "https://a.test/";

function scenarioOf(run: (ctx: ActionContext) => unknown) {
  class Acting {
    async run(ctx: ActionContext) {
      return { text: String(await run(ctx)) };
    }
    stream(ctx: ActionContext) {
      return run(ctx);
    }
  }
  action(Acting as never, { service: Notes });
  return actionScenario(Acting).at(0);
}

test("sleeps, timers, calls and requests overlap on the action's clock", async () => {
  const scenario = scenarioOf(async (ctx) => {
    await Promise.all([ctx.sleep(60_000), new Promise((resolve) => setTimeout(resolve, 50_000)), ctx.call(Other.slow({})), ctx.fetch(URL), fetch(URL)]);
    return [+ctx.now, Date.now()];
  });
  scenario.answering(Other.slow, () => ({}), { delay: 70_000 }).fetching(() => ({ delay: 40_000 }));
  (await scenario.when("run")).thenReply({ text: "70000,70000" });
});

test("stand-ins may wait for each other", async () => {
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  const scenario = scenarioOf(async (ctx) => (await Promise.all([ctx.call(Other.slow({})), ctx.call(Other.fast({}))])).length);
  (await scenario.answering(Other.slow, () => released).answering(Other.fast, release).when("run")).thenReply({ text: "2" });
});

test("calls to one entity take turns in their order, and those to others overlap", async () => {
  const Stock = service("test.Stock", { take: ["Take", Note, Note, "", "", "text"], count: ["Count", Note, Note, "", "", "text"] });
  const seen: string[] = [];
  const scenario = scenarioOf(async (ctx) => {
    const calls = [Stock.take({ text: "a" }), Stock.count({ text: "a" }), Stock.count({ text: "b" }), Stock.take({ text: "a" })];
    return Promise.all(calls.map((call) => ctx.call(call).then(Date.now, Date.now)));
  });
  const take = async ({ text }: { text: string }) => {
    await new Promise(setImmediate);
    seen.push(`take ${text}`);
    throw new Rejection(Code.NotFound, "none");
  };
  scenario.answering(Stock.take, take, { delay: 100 }).answering(Stock.count, ({ text }) => void seen.push(`count ${text}`), { delay: 10 });
  (await scenario.when("run")).thenReply({ text: "100,110,10,210" });
  expect(seen).toEqual(["count b", "take a", "count a", "take a"]);
});

test("calls to an action overlap, though their requests have a key", async () => {
  const Keyed = service("test.Keyed", { run: ["Run", Note, Note, "", "", "text"] });
  action(class { run() {} } as never, { service: Keyed });
  const scenario = scenarioOf((ctx) => Promise.all([1, 2].map(() => ctx.call(Keyed.run({ text: "a" })).then(Date.now))));
  (await scenario.answering(Keyed.run, () => ({}), { delay: 10 }).when("run")).thenReply({ text: "10,10" });
});

test("a forgotten await and a misspelt secret are named", async () => {
  const hasty = scenarioOf((ctx) => (ctx.fetch(URL) as never as Response).json()).fetching(() => ({}));
  await expect(hasty.when("run")).rejects.toThrow(/json is not a function \(.*a\.test.* has not ended: is an `await` missing\?\)/);
  const misspelt = await scenarioOf((ctx) => ctx.secret("API_KYE")).withSecret("API_KEY", "k").when("run");
  expect(() => misspelt.thenReply({})).toThrow("there is no secret API_KYE; the scenario has API_KEY. Correct the name");
});

test("the loser of a race does not hold the response back, and a call that nobody awaits does", async () => {
  const seen: string[] = [];
  const scenario = scenarioOf(async (ctx) => {
    const winner = await Promise.race([ctx.call(Other.slow({})), ctx.sleep(10).then(() => "timeout")]);
    void ctx.call(Other.fast({})).then(() => ctx.sleep(5)).then(() => seen.push("finished"));
    return winner;
  });
  scenario.answering(Other.slow, () => new Promise(() => {})).answering(Other.fast, () => ({}), { delay: 20 });
  (await scenario.when("run")).thenReply({ text: "timeout" });
  expect(seen).toEqual(["finished"]);
});

test("a response passes through piece by piece, to a fetch that a package has kept", async () => {
  const kept = fetch;
  const scenario = scenarioOf(async function* () {
    for await (const piece of (await kept(URL)).body!) yield { text: new TextDecoder().decode(piece) };
  });
  (await scenario.fetching(() => ({ body: ["one", "two"] })).when("stream")).thenSent({ text: "one" }, { text: "two" });
});

test("only the global fetch takes a stream as a body", async () => {
  const options = () => ({ method: "POST", body: new Blob(["one", "two"]).stream(), duplex: "half" }) as never;
  (await scenarioOf(async () => (await fetch(URL, options())).text()).fetching((_, { body }) => ({ body })).when("run")).thenReply({ text: "onetwo" });
  await expect(scenarioOf((ctx) => ctx.fetch(URL, options())).when("run")).rejects.toThrow("give a stream to the global fetch");
});

test("a signal ends a request, and a request that fails rejects the call", async () => {
  const aborted = scenarioOf(() => fetch(URL, { signal: AbortSignal.timeout(5000) }).catch((error: Error) => `${error.name} ${Date.now()}`));
  (await aborted.fetching(() => ({ delay: 9000 })).when("run")).thenReply({ text: "TimeoutError 5000" });
  (await scenarioOf(() => fetch(URL)).when("run")).thenRejected(Code.Unavailable);
});

test("the clock does not jump to a timeout while Node's crypto works", async () => {
  const scenario = scenarioOf(async (ctx) => {
    const key = await crypto.subtle.importKey("raw", new Uint8Array(8), "PBKDF2", false, ["deriveBits"]);
    const derived = crypto.subtle.deriveBits({ name: "PBKDF2", hash: "SHA-256", salt: new Uint8Array(8), iterations: 20_000 }, key, 256);
    return Promise.race([derived.then(() => "derived"), ctx.sleep(1000)]);
  });
  (await scenario.when("run")).thenReply({ text: "derived" });
});

test("an action runs on when its client leaves, and its signal ends only what was given it", async () => {
  const patient = scenarioOf(async (ctx) => {
    const before = ctx.signal.aborted;
    await ctx.sleep(1000);
    return [before, ctx.signal.reason.name];
  });
  (await patient.leavingAfter(500).when("run")).thenReply({ text: "false,AbortError" });
  const fetching = scenarioOf(({ signal }) => fetch(URL, { signal })).fetching(() => ({ delay: 1000 }));
  (await fetching.leavingAfter(500).when("run")).thenRejected(Code.Cancelled);
});

test("a stub gets the claims of callAs, which must be an object", async () => {
  const calling = (claims: unknown) =>
    scenarioOf(async (ctx) => (await ctx.callAs(claims as never, Other.fast({ text: "tea" }))).text).answering(Other.fast, ({ text }, user) => ({ text: `${text} for ${user.sub}` }));
  (await calling({ sub: "ada" }).when("run")).thenReply({ text: "tea for ada" });
  for (const wrong of ["ada", undefined, Promise.resolve({})]) await expect(calling(wrong).when("run")).rejects.toThrow("ctx.callAs takes claims");
});

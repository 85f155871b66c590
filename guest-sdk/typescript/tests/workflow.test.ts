// The cases that the workflow engines of all three SDKs run, and mistakes that only JavaScript allows.

import { readFileSync } from "node:fs";
import { crc32 } from "node:zlib";
import { Call, Code, Rejection, State, Status, workflow, type WorkflowContext } from "@stead/sdk";
import { message, service } from "@stead/sdk/protobuf";
import { workflowScenario } from "@stead/sdk/testing";
import { Compensating, Completed, DroppedKind, StepResult } from "@stead/sdk/workflow";
import { expect, test } from "vitest";
import { build, HEAD } from "./project.js";

const CASES = ["cases", "random_cases"].flatMap((name) => readFileSync(`../src/workflow/${name}.txt`, "utf8").trim().split("\n\n").slice(1));

const MARKERS = ["x", "y", ...Array.from({ length: 98 }, (_, number) => String(number).padStart(100))];

const Note = message("test.Note", () => [[1, "text", "string"]]);
const Other = service("test.Other", { do: ["Do", Note, Note], slow: ["Slow", Note, Note] });
const Flow = service("test.Flow", { begin: ["Begin", Note, Status, undefined, "start"], tell: ["Tell", Note, Status, undefined, "signal"] });

const step = (ctx: WorkflowContext, text: string, cleanup = false) =>
  ctx.step(text, Other.do({ text }), { retries: 2, pause: 1000, compensate: Other.do({ text: `undo-${text}` }), cleanup });

/** Gives a Note, a text, or nothing. Nothing is chained to a wait, which would keep its timer if it loses. */
function simple(ctx: WorkflowContext, code: string) {
  const [verb, text] = code.split(" ");
  const options = { retries: 2, pause: 1000 };
  const undo = (reply) => Other.do({ text: `undo-${reply.text}` });
  const caught = (error) => ["caught", ...error.details.map(({ typeName }) => typeName)].join(":");
  if (verb === "step") return step(ctx, text);
  if (verb === "computed") return ctx.step(text, Other.do({ text }), { ...options, compensate: undo });
  if (verb === "slow") return ctx.step(text, Other.slow({ text }), { ...options, compensate: undo({ text }) });
  if (verb === "try") return ctx.step(text, Other.do({ text }), { retries: 0 }).catch(caught);
  if (verb === "forget") {
    void (text === "sleep" ? ctx.sleep(1) : ctx.signal(Flow.tell));
    return "forgot";
  }
  if (verb === "commit") {
    ctx.commit();
    return "committed";
  }
  if (verb === "sleep") return ctx.sleep(Number(text));
  if (verb === "signal") return ctx.signal(Flow.tell, text ? { within: Number(text) } : undefined);
  if (verb === "patched") return String(ctx.patched(text));
  throw new Rejection(Code.FailedPrecondition, "as told");
}

async function branch(ctx: WorkflowContext, code: string) {
  let last;
  for (const piece of code.split(", ")) last = await simple(ctx, piece);
  return last;
}

async function scripted(ctx: WorkflowContext, script: string): Promise<string> {
  const results = [];
  const shown = (value, code: string) => value?.text ?? value ?? (code.includes("sleep") ? "slept" : "none");
  for (const code of script.split("; ")) {
    if (code === "anew") return ctx.continueAsNew({ text: script.replace(/.*?anew; /, "") });
    const codes = code.split(/ [|&] /);
    const parts = codes.map((part) => (part.includes(",") ? branch : simple)(ctx, part));
    if (code.includes("|")) results.push(shown(await Promise.race(parts), code));
    else results.push((await Promise.all(parts)).map((value, at) => shown(value, codes[at])).join("+"));
  }
  return results.join(" ");
}

/** As in `cases.rs`. */
function history(flow): string {
  const parts = [...flow.journal.flatMap(({ typeName, data }) => [Buffer.from(typeName), data]), Status.encode(flow.status)];
  return String(parts.reduce((all, part) => (Math.imul(all, 31) + (crc32(part.subarray(0, 1024), part.length) | 1)) >>> 0, 0));
}

async function run(lines: string, code: (ctx: WorkflowContext, input: string) => Promise<unknown> = scripted, id = "one") {
  class Scripted {
    static markers = MARKERS;
    async run(ctx: WorkflowContext, { text }) {
      return { text: String(await code(ctx, text)) };
    }
  }
  workflow(Scripted, { service: Flow, journal: "flow", result: Note });
  const calls: string[] = [];
  const failures: string[][] = [];
  const flow = workflowScenario(Scripted, id).answering(Other.do, ({ text }) => {
    calls.push(text);
    const at = failures.findIndex(([name]) => name === text);
    if (at < 0) return { text };
    const [, code, delay] = failures.splice(at, 1)[0];
    const error = new Rejection(Number(code), "no");
    throw delay ? error.withRetryAfter(Number(delay)) : error;
  });
  const send = (method: string, payload = Note.encode({ text: "too late" })) => flow.send(new Call("test.Flow", method, payload, Note));
  const runLine = async (line: string) => {
    const [verb, ...words] = line.split(" ");
    const text = words.join(" ");
    const { state, code, waitingFor, compensated } = flow.status;
    const actions = {
      start: () => flow.send(Flow.begin({ text })),
      async stored() {
        const events = words.map((word) => word.split("="));
        flow.journal.push(...events.map(([name, hex]) => ({ typeName: `stead.workflow.v1.${name}`, data: new Uint8Array(Buffer.from(hex, "hex")) })));
        const replay = flow.live.apply(flow.journal);
        while (!replay.next().done) await new Promise((resolve) => setImmediate(resolve));
      },
      fails: () => failures.push(words),
      tell: () => flow.send(Flow.tell({ text })),
      cancel: () => send("stead.Cancel"),
      terminate: () => send("stead.Terminate"),
      respond() {
        const flags = { rejected: words.includes("rejected"), repeated: words.includes("repeated") };
        return send("stead.Result", StepResult.encode({ token: words[0], code: Number(words[1]), ...flags }));
      },
      retry: () => flow.retry(),
      skip: () => flow.skip(),
      resume: () => flow.resume(),
      seed: () => (flow.invocation.seed = BigInt(text)),
      refused: () => expect(runLine(words.slice(1).join(" "))).rejects.toMatchObject({ code: Number(words[0]) }),
      history: () => expect(history(flow)).toBe(text),
      events: () => expect(flow.journal.map(({ typeName }) => typeName.split(".").pop())).toEqual(words),
      dropped: () => expect(flow.status.dropped.map(({ count, kind, name }) => `${count} ${DroppedKind[kind]} ${name}`).join(", ")).toBe(text),
      advance: () => flow.advance(Number(text)),
      state: () => expect(`${State[state]} ${code}`).toBe(text),
      message: () => expect(flow.status.message).toBe(text),
      changed() {
        const { changedRequests, changedCompensations } = flow.live.markers();
        expect(`${changedRequests.join(" ")}; ${changedCompensations.join(" ")}`).toBe(text);
      },
      waits: () => expect(waitingFor).toEqual(words),
      undone: () => expect(compensated).toEqual(words),
      calls: () => expect(calls).toEqual(words),
      result: () => expect(flow.result.text).toBe(text),
    };
    await actions[verb]();
  };
  for (const line of lines.split("\n")) if (!line.startsWith("#")) await runLine(line);
  return flow;
}

test.each(CASES.map((lines) => [lines.split("\n")[0], lines]))("%s", (_, lines) => run(lines));

test.each([
  ["a step", (ctx) => step(ctx, "b")],
  ["a chain", (ctx) => step(ctx, "b").then(() => {})],
  ["Promise.all", (ctx) => Promise.all([step(ctx, "b")])],
  ["an async function", (ctx) => ["b"].forEach(async (name) => void (await step(ctx, name)))],
])("%s that nobody awaits fails the workflow", async (_, begin) => {
  const code = async (ctx) => void (await step(ctx, "a"), begin(ctx));
  const flow = await run("fails b 9\nstart\nstate FAILED 9\nundone a", code);
  expect(flow.status.message).toBe('the step "b", which nobody awaited, failed: no');
  await run("start\ncalls a b\nstate COMPLETED 0", code);
});

test("the status names a failure until the code awaits it", async () => {
  const lines = 'fails b 9\nstart\nstate RUNNING 0\nmessage the step "b", which nobody awaited, failed: no\nadvance 5\nmessage\nadvance 5\nresult caught';
  await run(lines, async (ctx) => {
    const helper = (async () => await step(ctx, "b"))();
    await ctx.sleep(5);
    const result = await helper.catch(() => "caught");
    await ctx.sleep(5);
    return result;
  });
});

test("a race does not hide an async function that nobody awaits", async () => {
  await run("fails b 14\nfails b 9\nstart\nadvance 1000\nstate FAILED 9", async (ctx) => {
    void (async () => await step(ctx, "b"))();
    await Promise.race([ctx.sleep(5), ctx.signal(Flow.tell)]);
  });
});

test("an error in an async function that nobody awaits is a crash", async () => {
  const code = async (ctx) => {
    void (async () => (await step(ctx, "a")).no.such)();
  };
  await expect(run("start", code)).rejects.toThrow(TypeError);
});

test("the status says that the end has cut off an async function", async () => {
  const flow = await run("start\nstate COMPLETED 0", async (ctx) => void ctx.sleep(5).then(() => step(ctx, "a")));
  expect(flow.status.message).toMatch(/nobody awaited was still waiting/);
});

test("the build refuses a sleep or a signal whose promise is thrown away or tested", () => {
  const flow = (line: string) => `${HEAD}class Flow {
  async run(ctx, { text }) {
    ${line}
    await ctx.step("a", Notes.add({}));
  }
}
export default action(class { add() { return { text: Flow.name }; } read() {} }, { service: Notes });`;
  const lines = [
    "ctx.sleep(5);",
    "if (text) ctx.signal(Notes.add);",
    "const paid = ctx.signal(Notes.add); if (!paid) throw new Rejection(4, paid);",
    "if (ctx.signal(Notes.add) === undefined) return;",
    "const later = ctx.sleep(5); if (text) await later;",
    "let maybe = ctx.sleep(5); if (text) maybe = undefined; if (maybe) await maybe;",
    "if (text === 'a') await ctx.continueAsNew({});",
    "if (text === 'b') return ctx.continueAsNew({});",
  ];
  const { stderr } = build({ "src/index.js": flow(lines.join("\n")) });
  expect(stderr.match(/(?<=^src\/index.js:)\d+(?=: nobody awaits this `ctx)/gm)).toEqual(["5", "6", "7", "8"]);
  expect(stderr.match(/(?<=^src\/index.js:)\d+(?=: the code after this)/gm)).toEqual(["11"]);
});

test("a request that depends on a global fails the scenario", async () => {
  let invoices = 0;
  const code = (ctx) => ctx.step("charge", Other.do({ text: String(++invoices) }));
  await expect(run("start", code)).rejects.toThrow('"charge" another request');
});

test("a query cannot read what `run` has changed", async () => {
  const Staged = service("test.Staged", {
    begin: ["Begin", Note, Status, undefined, "start"],
    read: ["Read", Note, Note, undefined, "query"],
  });
  class Stages {
    stage = "new";
    label = "constant";
    async run(ctx) {
      this.stage = "held";
      await ctx.sleep(5);
      return {};
    }
    read(_, { text }) {
      return { text: this[text] };
    }
  }
  workflow(Stages, { service: Staged, journal: "staged", result: Note });
  const flow = workflowScenario(Stages, "one");
  await flow.send(Staged.begin({}));
  expect((await flow.send(Staged.read({ text: "label" }))).text).toBe("constant");
  await expect(flow.send(Staged.read({ text: "stage" }))).rejects.toThrow('the field "stage"');
});

test("a failure that the code handles after its end is in the status", async () => {
  const flow = await run("fails b 9\nstart\nstate COMPLETED 0", async (ctx) => void step(ctx, "b").catch(() => {}));
  expect(flow.status.message).toBe('the step "b" failed: no');
});

test("a wait that has lost a race gets its signal when the code uses it again", async () => {
  await run("start\nadvance 10\ntell t\nadvance 10\nresult t", async (ctx) => {
    const told = ctx.signal(Flow.tell);
    await Promise.race([told, ctx.sleep(10)]);
    await ctx.sleep(10);
    return (await told).text;
  });
});

test("a sleep that has lost a race keeps its end when the code uses it again", async () => {
  const code = async (ctx) => {
    const deadline = ctx.sleep(10);
    await Promise.race([deadline, step(ctx, "a")]);
    await ctx.signal(Flow.tell);
    await deadline;
    return Date.now();
  };
  await run("start\ndropped 1 ABANDONED_WAIT sleep\nadvance 4\ntell t\nadvance 50\nresult 10\ndropped", code);
  await run("start\nadvance 40\ntell t\nresult 40", code);
});

test("the handler of a sleep that has lost a race still runs", async () => {
  await run("start\nadvance 20\ncalls a late\ndropped", async (ctx) => {
    await Promise.race([ctx.sleep(10).then(() => step(ctx, "late")), step(ctx, "a")]);
    await ctx.sleep(20);
  });
});

test("a long workflow is replayed a few times, and ends with no more changes of timers than the host takes", async () => {
  let rounds = 0;
  const flow = await run("start\nstate COMPLETED 0\ndropped 1010 ABANDONED_WAIT sleep", async (ctx) => {
    for (let round = 0; round < 1_010; round++, rounds++) await Promise.race([step(ctx, "a"), ctx.sleep(10).then(() => "late")]);
  });
  expect(flow.timers.size).toBe(10);
  expect(rounds).toBeLessThan(6_000);
});

test("after a cancellation only cleanup steps are called, and the status names the others", async () => {
  const flow = await run("start\ncancel\ncalls release undo-release\nstate FAILED 1", async (ctx) => {
    void (async () => await ctx.sleep(5))();
    try {
      await ctx.sleep(10);
    } catch {
      await step(ctx, "fallback");
    } finally {
      await step(ctx, "release", true);
    }
  });
  expect(flow.status.message).toMatch(/^too late; the step "fallback" was not called/);
});

test("the language's clock and random numbers are the same in a replay, and the numbers differ between workflows", async () => {
  const ticket = async (id: string) => {
    const seen = new Set<string>();
    const code = async (ctx) => {
      seen.add(`${Date.now()} ${Math.random()}`);
      await ctx.sleep(5);
    };
    await run("advance 7\nstart\nadvance 5", code, id);
    expect([...seen]).toEqual([expect.stringMatching(/^7 /)]);
    return [...seen][0];
  };
  expect(await ticket("a")).not.toBe(await ticket("b"));
});

test("a workflow has 100 markers, and a request 4 MiB", async () => {
  const code = async (ctx, bytes) => {
    expect(MARKERS.every((name) => ctx.patched(name))).toBe(true);
    await ctx.step("a", Other.do({ text: "x".repeat(bytes - 5) }));
  };
  await run("start 4194304\nstate COMPLETED 0", code);
  await run("start 4194305\nstate FAILED 8", code);
});

test.each([
  ["that fits", "x".repeat(4096), "x".repeat(4096)],
  ["of ASCII", "x".repeat(4097), "x".repeat(4096)],
  ["of two bytes for each character", "ü".repeat(2049), "ü".repeat(2048)],
  ["of three bytes for each character", "☕".repeat(1366), "☕".repeat(1365)],
  ["of surrogate pairs", "x" + "🛒".repeat(1024), "x" + "🛒".repeat(1023)],
])("an error's text %s keeps the whole characters of its first 4,096 bytes", async (_, text, kept) => {
  const flow = await run("start\nstate FAILED 9", () => Promise.reject(new Rejection(Code.FailedPrecondition, text)));
  expect(flow.status.message).toBe(kept);
});

test("a history replays whose error an earlier release has cut at 1,365 characters", async () => {
  const code = async (ctx: WorkflowContext) => {
    await step(ctx, "a");
    throw new Rejection(Code.FailedPrecondition, "x".repeat(5000));
  };
  const cut = { code: Code.FailedPrecondition, message: "x".repeat(1365) };
  const stored = (name: string, data: Uint8Array) => `${name}=${Buffer.from(data).toString("hex")}`;
  const history = (await run("start\nundone a", code)).journal.map(({ typeName, data }) => {
    const name = typeName.split(".").pop();
    if (name === "Compensating") return stored(name, Compensating.encode(cut));
    return stored(name, name === "Completed" ? Completed.encode(cut) : data);
  });
  expect(history).toContain(stored("Compensating", Compensating.encode(cut)));
  await run(`stored ${history.join(" ")}\nstate FAILED 9\nmessage ${cut.message}`, code);
});

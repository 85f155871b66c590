// The models without a host.

import { Code, Rejection } from "@stead/sdk";
import { actionScenario, effect, effectSync, foldView, noTimer, scenario, timer, valueScenario, workflowScenario } from "@stead/sdk/testing";
import { expect, test } from "vitest";
// @ts-expect-error: Vitest imports the file as a string.
import cases from "../../../tck-model/tests/together.txt?raw";
import { Acting, Passing } from "../src/action.js";
import { First, Two } from "../src/event-sourced.js";
import { ActionTwo } from "../src/gen/stead/tck/v1/action.js";
import { EventSourcedModel, EventSourcedTwo, Persisted, type RequestAction } from "../src/gen/stead/tck/v1/model.js";
import { FlowModel } from "../src/gen/stead/tck/v1/workflow.js";
import functions from "../src/index.js";
import { Consumer } from "../src/reader.js";
import { Text } from "../src/value.js";
import { Steps } from "../src/workflow.js";

const emit = (value: string) => ({ action: { case: "emit", value: { value } } }) as const;
const fail = (message: string) => ({ action: { case: "fail", value: { message } } }) as const;

test("events append to the state", () => {
  scenario(First, "e")
    .given(Persisted({ value: "A" }))
    .when("process", { id: "e", actions: [emit("B"), emit("C")] })
    .then([Persisted({ value: "B" }), Persisted({ value: "C" })], { message: "ABC" });
});

test("a rejected command stores and calls nothing", () => {
  const told = { action: { case: "effect", value: { id: "t" } } } as const;
  scenario(First, "e")
    .when("process", { id: "e", actions: [emit("A"), told, fail("no")] })
    .thenRejected(Code.FailedPrecondition)
    .thenEffects()
    .and()
    .when("process", { id: "e" })
    .thenReply({ message: "" });
});

test("forwards, effects and timers", () => {
  const actions = [
    { action: { case: "effect", value: { id: "t", actions: [emit("X")] } } },
    { action: { case: "effect", value: { id: "u", synchronous: true } } },
    { action: { case: "forward", value: { id: "v" } } },
    { action: { case: "setTimer", value: { name: "once", afterMs: 5n } } },
    { action: { case: "setTimer", value: { name: "often", everyMs: 100n } } },
    { action: { case: "setTimer", value: { name: "then", atMs: 9n } } },
    { action: { case: "cancelTimer", value: { name: "never" } } },
  ] as const;
  const wake = EventSourcedModel.wake({ id: "e" });
  scenario(First, "e")
    .at(1_000)
    .when("process", { id: "e", actions })
    .thenForward(EventSourcedTwo.call({ id: "v" }))
    .thenEffects(effect(EventSourcedTwo.call({ id: "t", actions: [emit("X")] })), effectSync(EventSourcedTwo.call({ id: "u" })))
    .thenTimers(timer("once", 1_005, wake), timer("often", 1_100, wake, 100), timer("then", 9, wake), noTimer("never"));
});

test("the last change of a value counts", () => {
  const update = (value: string) => ({ action: { case: "update", value: { value } } }) as const;
  const remove = { action: { case: "delete", value: {} } } as const;
  valueScenario(Text, "e")
    .when("process", { id: "e", actions: [update("A"), remove, update("B")] })
    .thenUpdated({ value: "B" })
    .thenReply({ message: "B" })
    .and()
    .when("process", { id: "e" })
    .thenUnchanged()
    .thenReply({ message: "B" })
    .and()
    .when("process", { id: "e", actions: [remove] })
    .thenDeleted()
    .thenReply({ message: "" });
});

test("entities of both kinds end and expire as told", () => {
  const told = (name: "delete" | "erase" | "neverExpire") => ({ id: "e", actions: [{ action: { case: name, value: {} } }] });
  const idle = { id: "e", actions: [{ action: { case: "expireAfter", value: { ms: 1500n } } }] } as const;
  const [events, values] = [scenario(First, "e"), valueScenario(Text, "e")];
  const both = (request: typeof idle | ReturnType<typeof told>) => [events.when("process", request), values.when("process", request)];
  for (const outcome of both(idle)) outcome.thenExpiresAfter(1500);
  for (const outcome of both(told("neverExpire"))) outcome.thenNeverExpires();
  for (const outcome of both(told("delete"))) outcome.thenDeleted();
  for (const outcome of both(told("erase"))) outcome.thenErased();
});

test("an action streams, calls and fails", async () => {
  const reply = (message: string) => ({ steps: [{ step: { case: "reply", value: { message } } }] }) as const;
  const call = { steps: [{ step: { case: "call", value: { id: "x", value: "called" } } }] } as const;
  const broken = { steps: [{ step: { case: "fail", value: { message: "enough" } } }] } as const;
  const acting = actionScenario(Acting).answering(EventSourcedTwo.call, ({ actions }) => ({ message: JSON.stringify(actions[0]!.action!.value) }));
  (await acting.when("processStreamed", [{ groups: [reply("1"), reply("2")] }, { groups: [call] }])).thenSent(
    { message: "1" },
    { message: "2" },
    { message: '{"value":"called"}' },
  );
  const ended = await acting.when("processStreamedOut", { groups: [reply("1"), broken, reply("2")] });
  ended.thenSentAtFirst({ message: "1" }).thenRejected(Code.FailedPrecondition);
  (await acting.when("processStreamedIn", [{ groups: [reply("1")] }, { groups: [reply("2")] }])).thenReply({ message: "2" });
  const gone = await actionScenario(Acting).goneAfter(1).when("processStreamedOut", { groups: [reply("1"), reply("2")] });
  gone.thenSentAtFirst({ message: "1" }).thenRejected(Code.Cancelled);
  const forward = { groups: [{ steps: [{ step: { case: "forward", value: { id: "f" } } }] }] } as const;
  (await acting.when("processUnary", forward)).thenForward(ActionTwo.call({ id: "f" }));
  (await actionScenario(Passing).when("pass", { id: "p" })).thenForward(EventSourcedTwo.call({ id: "p" }));
});

test("a consumer refuses poison", async () => {
  (await actionScenario(Consumer).when("persisted", { value: "poison" })).thenRejected(Code.FailedPrecondition);
});

test("a view counts events", () => {
  const view = functions.find((entry) => entry.description.kind === "view")!;
  expect(foldView(view, "e")).toBeUndefined();
  expect(foldView(view, "e", Persisted({ value: "A" }), Persisted({ value: "B" }))).toEqual({ id: "e", text: "AB", events: 2n });
});

test.each([
  [[Code.FailedPrecondition], ["step 0"]],
  [[Code.Unavailable, Code.AlreadyExists], ["step 0"]],
  [[Code.DeadlineExceeded, Code.AlreadyExists], ["step 1", "step 0"]],
])("after attempts that end with %j, a workflow undoes %j", async (codes, undone) => {
  const left = [...codes];
  const flow = workflowScenario(Steps, "f").answering(EventSourcedTwo.call, ({ id, actions }) => {
    if (id === "b" && actions.length === 0) throw new Rejection(left.shift()!, "no");
    return {};
  });
  await flow.send(FlowModel.start({ id: "f", steps: ["a", "b"].map((id) => ({ id, undo: [emit("undone")], retries: 1 })) }));
  await flow.advance(1000);
  expect(flow.status).toMatchObject({ code: codes.at(-1), compensated: undone });
});

test("a workflow takes one step after the other", async () => {
  const step = (id: string, actions: RequestAction[]) => ({ id, actions, undo: [emit("undone")], retries: 0 });
  const seen: string[] = [];
  const flow = workflowScenario(Steps, "f").answering(EventSourcedTwo.call, ({ id, actions }) => {
    const action = actions[0]!.action!;
    seen.push(`${id} ${action.case}`);
    return { message: id };
  });
  await flow.send(FlowModel.start({ id: "f", steps: [step("a", [emit("1")]), step("b", [emit("2")])] }));
  expect(flow.result).toEqual({ message: "b" });
  expect(seen).toEqual(["a emit", "b emit"]);
});

function steps(word: string): object[] {
  const [, head, sign, rest = ""] = /^(\w*)([*:])(.*)/.exec(word) ?? [];
  if (sign === "*") return Array.from({ length: Number(head) }, () => steps(rest)).flat();
  if (sign) return [{ action: { case: "together", value: { id: head, actions: steps(rest) } } }];
  if (["forward", "delete", "erase"].includes(word)) return [{ action: { case: word, value: {} } }];
  return word === "read" ? [] : [word === "fail" ? fail("no") : emit(word)];
}

test("atomic commands have the rules and errors of the host", () => {
  const others = [scenario(Two, "b"), scenario(Two, "c")];
  const home = scenario(Two, "a").withParticipants(...others);
  const states = () => [home, ...others].map((each) => each.state.snapshot().value).join();
  for (const [, words, expected] of cases.matchAll(/^(.*) => (.*)$/gm)) {
    const before = states();
    const { rejection } = home.when("call", { actions: words!.split(" ").flatMap(steps) });
    expect(rejection ? `${rejection.code} ${rejection.message}` : states(), words).toBe(expected);
    if (rejection) expect(states(), words).toBe(before);
  }
  expect(() => home.when("call", { actions: steps("d:x") })).toThrow("the scenario has no participant tck-two/d");
});

test("a participant's crash undoes the events and timers of all", () => {
  const other = scenario(Two, "b");
  const home = scenario(Two, "a").withParticipants(other);
  const changes = [emit("x"), { action: { case: "setTimer", value: { name: "t", afterMs: 1n } } } as const];
  const tell = (actions: object[]) => ({ action: { case: "together", value: { id: "b", actions } } }) as const;
  expect(() => home.when("call", { actions: [...changes, tell(changes), tell([{ action: { case: "crash", value: {} } }])] })).toThrow("as told");
  for (const each of [home, other]) expect([each.state.snapshot().value, each.advance(1).fired]).toEqual(["", []]);
  home.when("call", { actions: [tell(changes)] });
  expect(other.advance(1).fired).toHaveLength(1);
});

// Mistakes that lose data and fail nothing, as the test kit and a strict host report them.

import { action, Code, Rejection, Status, value, workflow } from "@stead/sdk";
import { message, service } from "@stead/sdk/protobuf";
import { actionScenario, valueScenario, workflowScenario } from "@stead/sdk/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { ValueEntity } from "../dist/instance/value.js";
import { Component } from "./component.js";
import { build, HEAD } from "./project.js";

const Note = message("test.Note", () => [[1, "text", "string"]]);
const Loan = message("test.Loan", () => [
  [1, "id", "string"],
  [2, "member", "string"],
]);
const Book = message("test.Book", () => [
  [1, "title", "string"],
  [2, "borrower", "string"],
  [3, "notes", Note, "repeated"],
  [4, "byPage", Note, "map", "int32"],
  [5, "print", Note, "oneof", "form"],
]);

/** The kit warns of each slip once in a process, so every case has its own. */
async function warnings(run: () => unknown): Promise<string[]> {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  warn.mockClear();
  await run();
  return warn.mock.calls.map(([text]) => text);
}

test.each([
  [
    { borower: undefined },
    "the property borower is dropped, because test.Book has no such field: did you mean borrower?",
  ],
  [{ member: "ada" }, "member is dropped, because test.Book has no such field: add the field to the .proto"],
  [{ notes: [{ txt: "a" }, { txt: "b" }] }, "notes[].txt is dropped, because test.Note"],
  [{ byPage: new Map([[1, { page: 1 }]]) }, "byPage[].page is dropped"],
  [{ form: { case: "print", value: { size: 1 } } }, "form.print.size is dropped"],
  [
    { form: { case: "prnt", value: {} } },
    'form is dropped, because it names no case of that oneof of test.Book: write { case: "print"',
  ],
  [{ form: Promise.resolve() }, "form is dropped, because it is a promise"],
  [{ print: {} }, 'did you mean form: { case: "print", value: .. }?'],
])("a dropped property is named once: %o", async (given, text) => {
  expect(await warnings(() => [Book(given), Book.encode(given)])).toEqual([expect.stringContaining(text)]);
});

test("what a program drops on purpose is not named", async () => {
  class Shelved {
    title = "Dune";
    shelf = 4;
  }
  const meant = [
    { ...Loan({ id: "a" }), title: "Dune" },
    new Shelved(),
    { unset: undefined, form: { case: undefined } },
  ];
  expect(await warnings(() => meant.map(Book.encode))).toEqual([]);
});

test("a literal that happens to have the fields of another message is no spread of it", async () => {
  const Lent = message("test.Lent", () => [
    [1, "id", "string"],
    [2, "title", "string"],
    [3, "borrower", "string"],
  ]);
  const request = Loan.decode(Loan.encode({ id: "a", member: "ada" }));
  const spreads = [
    { ...request, title: "Dune" },
    { title: "Dune", ...request },
    { ...Lent({}), ...request },
  ];
  expect(await warnings(() => spreads.map(Lent.encode))).toEqual([]);
  const literal = { id: "a", title: "Dune", member: "ada" };
  expect(await warnings(() => Lent.encode(literal))).toEqual([expect.stringContaining("member is dropped")]);
});

test("an object whose keys are data takes little time and few warnings", async () => {
  const Votes = message("test.Votes", () => [[1, "total", "int32"]]);
  const get = vi.fn(() => 1);
  const byUser = {};
  for (let user = 0; user < 1_000; user++) Object.defineProperty(byUser, `user${user}`, { get, enumerable: true });
  expect((await warnings(() => Votes.encode(byUser))).length).toBe(10);
  expect(get.mock.calls.length).toBeLessThan(200);
  expect(await warnings(() => Votes.encode({ ada: 1 }))).toEqual([]);
});

function changed(handler: (ctx) => object): Promise<string[]> {
  class Shelf {
    get(ctx) {
      return handler(ctx);
    }
  }
  value(Shelf, { service: service("test.Books", { get: ["Get", Note, Book] }), journal: "book", state: Book });
  return warnings(() => valueScenario(Shelf, "dune").given({ title: "Dune" }).when("get"));
}

test("a change to the state that no update stores is named", async () => {
  const withoutUpdate = (ctx) => Object.assign(ctx.state, { borrower: "ada" });
  expect(await changed(withoutUpdate)).toEqual([expect.stringContaining("ctx.state.borrower was changed, but")]);
  const besideUpdate = (ctx) => {
    ctx.state.title = "Emma";
    ctx.update({ ...ctx.state, borrower: "ada" });
    return {};
  };
  expect(await changed(besideUpdate)).toEqual([expect.stringContaining("ctx.state.title was changed, but")]);
  const stored = (ctx) => {
    const book = ctx.state;
    book.notes.push({ text: "torn" });
    ctx.update({ ...book, borrower: "ada" });
    return book;
  };
  expect(await changed(stored)).toEqual([]);
});

test("a command does not search a large state for a lost change", () => {
  const get = vi.fn(() => "ada");
  class Shelf {
    get(ctx) {
      Object.defineProperty(ctx.state, "borrower", { get });
      return { title: ctx.state.title };
    }
  }
  const methods = new Map([["Get", { handler: "get", request: Note, response: Book }]]);
  const entity = new ValueEntity({ service: "test.Books", make: Shelf, methods, state: Book }, "dune");
  const isSearched = (title: string) => {
    get.mockClear();
    entity.restore({ typeName: Book.$type, data: Book.encode({ title }) });
    entity.handle({ method: "Get", payload: new Uint8Array(), metadata: [], id: "", nowMs: 0, seed: 0n });
    return get.mock.calls.length > 0;
  };
  expect(isSearched("Dune")).toBe(true);
  expect(isSearched("x".repeat(20_000))).toBe(false);
});

test("a step without await is named, and one that loses a race is not", async () => {
  const Mail = service("test.Mail", { send: ["Send", Note, Note] });
  const Flow = service("test.Flow", { begin: ["Begin", Note, Status, "", "start"] });
  class Reminder {
    async run(ctx) {
      const step = (name: string) => ctx.step(name, Mail.send({}));
      step("forgotten");
      await Promise.race([step("first"), step("second")]);
      await Promise.all([step("third")]);
      (async () => await step("in a helper"))();
      return {};
    }
  }
  workflow(Reminder, { service: Flow, journal: "flow", result: Note });
  const flow = workflowScenario(Reminder, "one").answering(Mail.send, () => ({}));
  const said = await warnings(() => flow.send(Flow.begin({})));
  expect(said.map((text) => /the step "(.*?)"/.exec(text)?.[1])).toEqual(["forgotten", "in a helper"]);
});

test("a component looks for slips only if the host asks for it, and responds the same", () => {
  const source = `${HEAD}class Actor {
  async add(ctx) {
    for (const at of [1, 2]) Note({ page: at });
    const reply = ctx.call(Notes.add({}));
    return { text: JSON.stringify({ reply, all: [reply] }) + reply, txet: "" };
  }
  read() { return {}; }
}
export default action(Actor, { service: Notes });`;
  const built = build({ "src/index.js": source }).component();
  const printed = (isStrict: boolean) => {
    const component = new Component(built);
    if (isStrict) component.watchSlips();
    const text = '{"reply":{},"all":[{}]}[object Promise]';
    expect(component.act("test.Notes", "Add", Note.encode({}))).toEqual({ reply: Note.encode({ text }) });
    return component.printed().match(/(?<=^stead-slip: ).*/gm);
  };
  expect(printed(false)).toBeNull();
  expect(printed(true)).toEqual([
    expect.stringMatching(/^the property page is dropped.* \(src\/index.js:5\)$/),
    "a promise in the property reply becomes {} in JSON: write `await` before it (src/index.js:7)",
    expect.stringContaining("the promises in a list become {} in JSON"),
    expect.stringContaining("[object Promise]"),
    expect.stringMatching(/^the property txet is dropped.*did you mean text\?$/),
  ]);
});

test("a strict host tells a property that was written from one that a spread has brought", () => {
  const source = `${HEAD}import { message } from "@stead/sdk/protobuf";
const Loan = message("test.Loan", () => [[1, "id", "string"], [2, "member", "string"]]);
const Hold = message("test.Hold", () => [[1, "id", "string"], [2, "until", "string"]]);
const Book = message("test.Book", () => [[1, "id", "string"], [2, "title", "string"], [3, "borrower", "string"]]);
class Actor {
  add(ctx, { text }) {
    const loan = Loan.decode(Loan.encode(Loan({ id: "a", member: "ada" })));
    const made = {
      literal: () => ({ id: "a", member: "ada", title: "Dune" }),
      complete: () => ({ id: "a", title: "Dune", borrower: "", member: "ada" }),
      beside: () => ({ ...Book({}), until: Hold({}).until }),
      spread: () => ({ ...loan, borrower: "ada" }),
      whole: () => loan,
    };
    Book.encode(made[text]());
    return {};
  }
  read() { return {}; }
}
export default action(Actor, { service: Notes });`;
  const built = build({ "src/index.js": source }).component();
  const dropped = (text: string) => {
    const component = new Component(built);
    component.watchSlips();
    component.act("test.Notes", "Add", Note.encode({ text }));
    return /the property (\w+) is dropped/.exec(component.printed())?.[1];
  };
  expect(["literal", "complete", "beside"].map(dropped)).toEqual(["member", "member", "until"]);
  expect(["spread", "whole"].map(dropped)).toEqual([undefined, undefined]);
});

test("an error that an entity returns is named", async () => {
  expect(await changed(() => new Rejection(Code.FailedPrecondition, "already lent"))).toEqual([
    "warning: get returned a Rejection, which counts as a success: write `throw` in place of `return`",
  ]);
  expect(await changed(() => () => new RangeError("no"))).toEqual([expect.stringContaining("get returned an Error")]);
});

test("an error that a workflow or its query returns is named", async () => {
  const Flow = service("test.Refusal", {
    begin: ["Begin", Note, Status, "", "start"],
    peek: ["Peek", Note, Note, "", "query"],
  });
  class Refusal {
    async run() {
      return new Error("no");
    }
    peek() {
      return new Error("no");
    }
  }
  workflow(Refusal, { service: Flow, journal: "refusal", result: Note });
  const flow = workflowScenario(Refusal, "one");
  expect(await warnings(() => flow.send(Flow.begin({})))).toEqual([expect.stringContaining("run returned an Error")]);
  expect(await warnings(() => flow.send(Flow.peek({})))).toEqual([expect.stringContaining("peek returned an Error")]);
});

test("an error that a stream returns is named", async () => {
  class Feed {
    async *follow() {
      yield { text: "first" };
      return new Rejection(Code.NotFound, "no");
    }
  }
  action(Feed, { service: service("test.Feed", { follow: ["Follow", Note, Note, "out"] }) });
  const said = await warnings(() => actionScenario(Feed).when("follow", {}));
  expect(said).toEqual([expect.stringContaining("follow returned a Rejection")]);
});

test("a call in place of its response is named, unless the message describes a call", async () => {
  const call = service("test.Shelf", { list: ["List", Note, Note] }).list({});
  const named = (use: string) => [expect.stringContaining(`a call of test.Shelf/List is used as ${use},`)];
  expect(await warnings(() => JSON.stringify({ call }))).toEqual(named("JSON"));
  expect(await changed(() => call)).toEqual(named("a test.Book"));
  expect(await warnings(() => Book({ notes: [call] }))).toEqual(named("a test.Note"));
  const Job = message("test.Job", () => [
    [1, "service", "string"],
    [2, "method", "string"],
  ]);
  expect(await warnings(() => Job(call))).toEqual([]);
});

test("a component names a returned error and an unsent call only on a strict host", () => {
  const source = `${HEAD}class Actor {
  async add(ctx, { text }) {
    if (text === "error") return new Rejection(9, "no");
    if (text === "call") return Notes.add({});
    return { text: JSON.stringify(await Notes.add({})) };
  }
  read() { return {}; }
}
export default action(Actor, { service: Notes });`;
  const built = build({ "src/index.js": source }).component();
  const production = new Component(built);
  const strict = new Component(built);
  strict.watchSlips();
  for (const text of ["error", "call", "json"]) {
    const request = Note.encode({ text });
    expect(strict.act("test.Notes", "Add", request)).toEqual(production.act("test.Notes", "Add", request));
  }
  expect(production.printed()).toBe("");
  expect(strict.printed().match(/(?<=^stead-slip: ).*/gm)).toEqual([
    expect.stringContaining("add returned a Rejection"),
    expect.stringContaining("is used as a test.Note"),
    expect.stringMatching(/is used as JSON.*\(src\/index.js:7\)$/),
  ]);
});

const Card = message("test.Card", () => [[1, "note", Note]]);

test.each([
  [{ note: [1] }, "the property note is an array instead of a test.Note"],
  [{ note: new Map([["text", "a"]]) }, "note is a Map"],
  [{ note: new Date(0) }, "note is a Date"],
  [[{ note: {} }], "a value is an array instead of a test.Card"],
])("a built-in object in the place of a message is named: %o", async (given, text) => {
  expect(await warnings(() => Card(given))).toEqual([expect.stringContaining(text)]);
});

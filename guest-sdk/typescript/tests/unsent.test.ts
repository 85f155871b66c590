// Calls and rejections that the code makes and throws away.

import { expect, test } from "vitest";
import { build, entity } from "./project.js";

const handler = (lines: string[]) => ({ "src/index.js": entity("add(ctx, note) {", ...lines, "return {}; }", "read() {}") });

test("the build names each line whose call or rejection has no effect", () => {
  const { stderr } = build(
    handler([
      "Notes.add(note);",
      "if (note.text) Notes.add(note).withTimeout(5);",
      "ctx.effect(Notes.add({ text: String(async () => { await Notes.add(note); }) }));",
      "[note].forEach((each) => Notes.add(each));",
      "if (!note.text) ctx.forward(note.call);",
      'if (note.text === "no") new Rejection(3, "no");',
    ]),
  );
  const faults = ["5: this call", "6: this call", "7: this call", "8: this call", "9: this forward", "10: this rejection"];
  expect(stderr.match(/(?<=^src\/index.js:)\d+: this \w+/gm)).toEqual(faults);
});

test("calls that are used pass, and so do methods of something that hides a service", () => {
  const { stderr, status } = build(
    handler([
      "const later = async () => Notes.add(note);",
      "void later().then((call) => ctx.effect(call));",
      "[note].forEach((each) => ctx.effect(Notes.add(each)));",
      "for (const Notes of [new Set()]) Notes.add(1);",
      "note.mail?.forward(note);",
      "if (note.text) return ctx.forward(Notes.add(note));",
    ]),
  );
  expect([stderr, status]).toEqual(["", 0]);
});

test("the build warns of a message that is created and thrown away", () => {
  const { stderr, status } = build(
    handler([
      'Note({ text: "a" });',
      "if (note.text) Note(note);",
      "[note].forEach((each) => Note(each));",
      "ctx.emit(Note(note));",
      "[note].map((each) => Note(each)).forEach((each) => ctx.emit(each));",
      "for (const Note of [note.run]) Note(1);",
    ]),
  );
  const lines = stderr.match(/(?<=^warning: src\/index.js:)\d+(?=: this test.Note is never used.*ctx.emit)/gm);
  expect([lines, status]).toEqual([["5", "6", "7"], 0]);
});

test("the build warns of calls in a list that is thrown away", () => {
  const { stderr, status } = build(
    handler([
      "note.run(async () => { await Promise.all([Notes.add(note), Notes.add(note)]); });",
      "note.run(async () => { await Promise.allSettled(note.all.map((each) => Notes.add(each))); });",
      "note.run(async () => { await Promise.all([...note.all.map(async (each) => { return await Notes.add(each); })]); });",
      "note.all.map((each) => Notes.add(each));",
      "note.run(async () => { await Promise.all(note.all.map((each) => ctx.call(Notes.add(each)))); });",
      "note.all.map((each) => Notes.add(each)).map((call) => ctx.effect(call));",
    ]),
  );
  const lines = stderr.match(/(?<=^warning: src\/index.js:)\d+(?=: this call is never sent)/gm);
  expect([lines, status]).toEqual([["5", "6", "7", "8"], 0]);
});

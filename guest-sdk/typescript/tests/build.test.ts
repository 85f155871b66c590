// What a build says about projects that are wrong.

import { expect, test } from "vitest";
// Compiled, because it starts a thread.
import { Loader } from "../dist/build/loading.js";
import { modules, withMemory } from "../src/build/component.js";
import { build, entity, HEAD } from "./project.js";

const FINE = entity("  add() { return {}; }", "  read() { return {}; }");

const WRONG: [string, Record<string, string>, string | RegExp][] = [
  ["a syntax error", { "src/index.js": `${HEAD}const = 5;\n` }, 'src/index.js:3:7: Expected identifier but found "="'],
  [
    "code that throws when it is loaded",
    { "src/index.js": `import "./other.js";\n${FINE}`, "src/other.js": "function check() {\n  null.x;\n}\ncheck();\n" },
    /the code throws when it is loaded: TypeError: .*\n {4}at check \(src\/other.js:2\)\n {4}at \(src\/other.js:4\)\n$/,
  ],
  ["a package that is not installed", { "src/index.js": `import "left-pad";\n${FINE}` }, "src/index.js:1:8: the package \"left-pad\" is not installed; run `npm install left-pad`"],
  ["a module that Node.js has not", { "src/index.js": `import "node:files";\n${FINE}` }, 'src/index.js:1:8: a function has no module "node:files"'],
  ["a file that is missing", { "src/index.js": `import "./gone.js";\n${FINE}` }, 'src/index.js:1:8: there is no file "./gone.js"'],
  ["no entry", { "README.md": "" }, "there is no src/index.ts; create it, or name another file in package.json"],
  ["an entry that is missing", { "package.json": '{ "stead": { "entry": "lib/x.ts" } }' }, "lib/x.ts, which package.json names"],
  ["a package.json that is no JSON", { "package.json": "{" }, "package.json cannot be read: "],
  ["a package.json after a byte order mark", { "package.json": '\ufeff{ "stead": { "entry": "lib/x.ts" } }' }, "lib/x.ts, which package.json names"],
  ["source in UTF-16", { "src/index.js": [...FINE].join("\0") }, "src/index.js is saved as UTF-16; save it as UTF-8"],
  ["no default export", { "src/index.js": "export const x = 1;\n" }, "the entry's default export has to be a function or a list"],
  ["a method that is missing", { "src/index.js": entity("  add() { return {}; }") }, "the class Entity has no method read, which test.Notes needs"],
  [
    "a type error",
    { "src/index.ts": "const x: string = 5;\nexport default Promise.resolve(x).length;\n", "tsconfig.json": '{ "extends": "@stead/sdk/tsconfig.json", "include": ["src"] }' },
    /^src\/index.ts:1:7: error TS2322: Type 'number' is not assignable to type 'string'.\nsrc\/index.ts:2:35: .*'Promise<string>'. Is an `await` missing\?/,
  ],
];

test("TypeScript checks what older events become", () => {
  const built = (last: string) => {
    const source = `import { type Context, Duration, eventSourced, type Events, older, Timestamp } from "@stead/sdk";
import { Note, Notes } from "./gen/test/notes.js";
class Entity {
  text = "";
  add(ctx: Context<Events<typeof Note>>, { text }: Note) { ctx.emit(Note({ text })); return () => ({ text: this.text }); }
  read() { return {}; }
  apply({ text }: Events<typeof Note>) { this.text += text; }
}
export default eventSourced(Entity, {
  service: Notes, journal: "notes", events: [Note],
  older: [
    older(Timestamp, ({ seconds }) => Duration({ seconds })),
    ${last},
  ],
});
`;
    const tsconfig = '{ "extends": "@stead/sdk/tsconfig.json", "include": ["src"] }';
    return build({ "src/index.ts": source, "tsconfig.json": tsconfig }).stderr;
  };
  expect(built("older(Duration, ({ seconds }) => (seconds ? [Note({ text: `${seconds}` }), Note()] : undefined))")).toBe("");
  expect(built("older(Note, () => [])")).toMatch(/^src\/index.ts:11:3: error TS2322: .*google.protobuf.Duration/);
});

test.each(WRONG)("%s", (_, files, text) => {
  const { status, stderr } = build(files);
  expect(stderr).toMatch(text);
  expect(stderr).not.toContain("node:internal");
  expect(status).toBe(1);
});

test("code that never ends when it is loaded", async () => {
  const loader = new Loader();
  const loaded = loader.load(["for (;;);", { files: [], entries: [] }, [], "test"], 500);
  await expect(loaded).rejects.toThrow("the code was still being loaded after 0.5 s: does it loop for ever?");
  await loader.end();
});

test("ten megabytes of packages", () => {
  const data = `export default ${JSON.stringify("x".repeat(10_000_000))};`;
  const { status, stderr, component } = build({
    "node_modules/large/package.json": '{ "type": "module", "main": "index.js" }',
    "node_modules/large/index.js": data,
    "src/index.js": `import large from "large";\n${entity("  add() { return { text: large }; }", "  read() { return {}; }")}`,
  });
  expect(stderr).toBe("");
  expect(status).toBe(0);
  expect(component().length).toBeGreaterThan(10_000_000);
});

test("two projects have the same code and other data", () => {
  const code = (source: string) => {
    const component = build({ "src/index.js": source }).component();
    const module = modules(component)[0]!;
    return Buffer.from(withMemory(component, module, new Uint8Array())).toString("base64");
  };
  expect(code(FINE)).toEqual(code(entity("  add() { return { text: 'other' }; }", "  read() { return {}; }")));
});

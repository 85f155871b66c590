// Projects that tests build, in temporary folders.

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { create, toBinary } from "@bufbuild/protobuf";
import { FieldDescriptorProto_Label as Label, FieldDescriptorProto_Type as Type, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { onTestFinished } from "vitest";

const SDK = fileURLToPath(new URL("..", import.meta.url));

/** `service Notes { rpc Add(Note) returns (Note); rpc Read(stream Note) returns (Note); }` */
function descriptors(): Uint8Array {
  const field = { name: "text", number: 1, type: Type.STRING, label: Label.OPTIONAL, jsonName: "text" };
  const method = (name: string, clientStreaming = false) => ({ name, inputType: ".test.Note", outputType: ".test.Note", clientStreaming });
  const file = {
    name: "test/notes.proto",
    package: "test",
    syntax: "proto3",
    messageType: [{ name: "Note", field: [field] }],
    service: [{ name: "Notes", method: [method("Add"), method("Read", true)] }],
  };
  return toBinary(FileDescriptorSetSchema, create(FileDescriptorSetSchema, { file: [file as never] }));
}

export type Files = Record<string, string | Uint8Array>;

export interface Built {
  status: number | null;
  stderr: string;
  component: () => Uint8Array;
}

/** Builds a project of these files. `src/index.js` finds what it needs in `HEAD`. */
export function build(files: Files): Built {
  const dir = mkdtempSync(join(tmpdir(), "stead-project-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return buildIn(dir, files);
}

/** The same for several tests. Throws if the build fails. */
export function buildOnce(files: Files): { stderr: string; component: Uint8Array } {
  const dir = mkdtempSync(join(tmpdir(), "stead-project-"));
  try {
    const { status, stderr, component } = buildIn(dir, files);
    if (status !== 0) throw new Error(stderr);
    return { stderr, component: component() };
  } finally {
    rmSync(dir, { recursive: true });
  }
}

export function writeProject(dir: string, files: Files): void {
  const all = { "package.json": '{ "type": "module" }', descriptors: descriptors(), ...files };
  for (const [name, text] of Object.entries(all)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), text);
  }
  mkdirSync(join(dir, "node_modules/@stead"), { recursive: true });
  symlinkSync(SDK, join(dir, "node_modules/@stead/sdk"));
  symlinkSync(join(SDK, "node_modules/typescript"), join(dir, "node_modules/typescript"));
}

function buildIn(dir: string, files: Files): Built {
  writeProject(dir, files);
  const tool = "node_modules/@stead/sdk/bin/build.js";
  const { status, stderr } = spawnSync(process.execPath, [tool, "build", "--descriptors", "descriptors", "--out", "out.wasm"], {
    cwd: dir,
    encoding: "utf8",
  });
  return { status, stderr, component: () => readFileSync(join(dir, "out.wasm")) };
}

export const HEAD = `import { action, eventSourced, Rejection } from "@stead/sdk";
import { Note, Notes } from "./gen/test/notes.js";
`;

/** An entity with these methods, each a line after the three that come before it. */
export function entity(...methods: string[]): string {
  return `${HEAD}class Entity {
${methods.join("\n")}
  apply() {}
}
export default eventSourced(Entity, { service: Notes, journal: "notes", events: [Note] });
`;
}

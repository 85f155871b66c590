// Writes the messages and services of the .proto files as JavaScript with types, which TypeScript and JavaScript import alike.

import { readFileSync } from "node:fs";
import { posix } from "node:path";
import {
  createFileRegistry,
  type DescEnum,
  type DescField,
  type DescFile,
  type DescMessage,
  type DescMethod,
  type DescService,
  type FileRegistry,
  fromBinary,
  getOption,
  hasOption,
  ScalarType,
} from "@bufbuild/protobuf";
import { type FileDescriptorSet, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { checkedPaths } from "./checked-fields.js";
import { Comments } from "./comments.js";
import { Failure } from "./failure.js";
import { headOf } from "./folder.js";
import { keyPaths } from "./keys.js";
import { nameOf, namesIn, property } from "./names.js";

const SDK_MODULES: Record<string, string> = { "stead/workflow/v1/workflow": "@stead/sdk/workflow" };
const GOOGLE = [
  "any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers",
].map((name) => `google/protobuf/${name}`);
for (const name of GOOGLE) SDK_MODULES[name] = "@stead/sdk/google";

/** Files that come with `stead`. They are imported for their options, and get code only if a message of theirs is used. */
const BUNDLED = /^(google\/(api|protobuf)|cloudstate)\/|^stead\/options$/;

const NO_SIDE_EFFECTS: DescMethod["idempotency"] = 1;
const ROLES = ["", "start", "signal", "query", "cancel"] as const;

/** Of `stead.ChildTable`. */
const APPEND = 2;

const SCALARS: Record<ScalarType, [string, string]> = {
  [ScalarType.DOUBLE]: ["double", "number"],
  [ScalarType.FLOAT]: ["float", "number"],
  [ScalarType.INT64]: ["int64", "bigint"],
  [ScalarType.UINT64]: ["uint64", "bigint"],
  [ScalarType.INT32]: ["int32", "number"],
  [ScalarType.FIXED64]: ["fixed64", "bigint"],
  [ScalarType.FIXED32]: ["fixed32", "number"],
  [ScalarType.BOOL]: ["bool", "boolean"],
  [ScalarType.STRING]: ["string", "string"],
  [ScalarType.BYTES]: ["bytes", "globalThis.Uint8Array"],
  [ScalarType.UINT32]: ["uint32", "number"],
  [ScalarType.SFIXED32]: ["sfixed32", "number"],
  [ScalarType.SFIXED64]: ["sfixed64", "bigint"],
  [ScalarType.SINT32]: ["sint32", "number"],
  [ScalarType.SINT64]: ["sint64", "bigint"],
};

/** The files to write, by their paths. */
export function generate(set: FileDescriptorSet): Map<string, string> {
  const registry = createFileRegistry(set);
  const files = new Map<string, string>();
  const pending = [...registry.files].filter((file) => !(file.name in SDK_MODULES) && !BUNDLED.test(file.name));
  const seen = new Set(pending);
  for (const file of pending) {
    const { js, types, used } = new FileWriter(file, registry).written();
    files.set(`${file.name}.js`, js);
    files.set(`${file.name}.d.ts`, types);
    for (const other of used) {
      if (seen.has(other) || other.name in SDK_MODULES) continue;
      seen.add(other);
      pending.push(other);
    }
  }
  return files;
}

export function readDescriptors(file: string): FileDescriptorSet {
  try {
    return fromBinary(FileDescriptorSetSchema, readFileSync(file));
  } catch (error) {
    throw new Failure(`${file} is not a file descriptor set: ${(error as Error).message}`);
  }
}

export { write } from "./folder.js";

class FileWriter {
  private readonly js: string[] = [];
  private readonly types: string[] = [];
  /** By module: the names that are imported from it, and what they are called here. */
  private readonly imports = new Map<string, Map<string, string>>();
  private readonly used = new Set<DescFile>();
  private readonly taken: Set<string>;
  private readonly comments: Comments;

  constructor(
    private readonly file: DescFile,
    private readonly registry: FileRegistry,
  ) {
    this.comments = new Comments(file);
    this.taken = new Set(namesIn(file).values());
  }

  written() {
    for (const message of allMessages(this.file.messages)) {
      for (const inner of message.nestedEnums) this.enum(inner);
      this.message(message);
    }
    for (const found of this.file.enums) this.enum(found);
    for (const service of this.file.services) this.service(service);
    // A reserved word can still be the name of an export.
    for (const name of namesIn(this.file).values()) {
      if (name.endsWith("$")) for (const code of [this.js, this.types]) code.push(`export { ${name} as ${name.slice(0, -1)} };\n`);
    }
    const head = `${headOf(this.file.name)}\n\n`;
    const names = (entries: Map<string, string>) =>
      [...entries].map(([name, alias]) => (name === alias ? name : `${name} as ${alias}`)).join(", ");
    const imports = [...this.imports].map(([module, entries]) => `import { ${names(entries)} } from "${module}";\n`).join("");
    const tools = (what: string) => `import ${what} from "@stead/sdk/protobuf";\n`;
    return {
      js: `${head}${tools("{ message as $message, service as $service }")}${imports}\n${this.js.join("\n")}`,
      types: `${head}${tools("type { MessageType as $MessageType, Method as $Method }")}${imports}\n${this.types.join("\n")}`,
      used: this.used,
    };
  }

  /** The name of a type in this file, which imports it if necessary. */
  private refer(type: DescMessage | DescEnum): string {
    const name = nameOf(type);
    if (type.file === this.file) return name;
    this.used.add(type.file);
    const module = SDK_MODULES[type.file.name] ?? relativeModule(this.file.name, type.file.name);
    const names = this.imports.get(module) ?? new Map<string, string>();
    this.imports.set(module, names);
    let alias = names.get(name);
    if (!alias) {
      alias = name;
      for (let number = 2; this.taken.has(alias); number++) alias = `${name}$${number}`;
      this.taken.add(alias);
      names.set(name, alias);
    }
    return alias;
  }

  private message(message: DescMessage): void {
    const name = nameOf(message);
    for (const members of [message.members, ...message.oneofs.map(({ fields }) => fields)]) refuseTwins(message.typeName, members);
    const fields = message.fields.map((field) => `  ${this.field(field)},\n`).join("");
    this.js.push(`export const ${name} = /* @__PURE__ */ $message("${message.typeName}", () => [\n${fields}]);\n`);
    const members = message.members.map((member) => {
      if (member.kind === "field") {
        const type = this.typeOf(member);
        const isOptional = member.fieldKind === "message" || ((member.fieldKind === "scalar" || member.fieldKind === "enum") && label(member) === "optional");
        return `${this.comments.of(member, "  ")}  ${property(member.localName)}${isOptional ? `?: ${type} | undefined` : `: ${type}`};\n`;
      }
      const cases = member.fields.map((field) => `\n${this.comments.of(field, "    ")}    | { case: "${field.localName}"; value: ${this.typeOf(field)} }`);
      return `${this.comments.of(member, "  ")}  ${property(member.localName)}?:${cases.join("")}\n    | undefined;\n`;
    });
    this.types.push(
      `${this.comments.of(message, "")}export interface ${name} {\n${members.join("")}}\n` +
        `export declare const ${name}: $MessageType<${name}, "${message.typeName}">;\n`,
    );
  }

  /** A field as `protobuf/types.ts` describes it. */
  private field(field: DescField): string {
    const place = `${field.parent.typeName}.${field.name}`;
    if ("delimitedEncoding" in field && field.delimitedEncoding) throw new Failure(`${place} is a group, which is not supported: use a message`);
    const type = field.message ? this.refer(field.message) : field.enum ? '"enum"' : `"${SCALARS[field.scalar!][0]}"`;
    const more = field.oneof
      ? `, "oneof", "${field.oneof.localName}"`
      : field.fieldKind === "map"
        ? `, "map", "${SCALARS[field.mapKey][0]}"`
        : label(field) && `, "${label(field)}"${this.isAppended(field) ? ', "append"' : ""}`;
    return `[${field.number}, "${field.localName}", ${type}${more}]`;
  }

  private isAppended(field: DescField): boolean {
    const option = this.registry.getExtension("stead.child_table");
    return field.fieldKind === "list" && option !== undefined && getOption(field, option) === APPEND;
  }

  private typeOf(field: DescField): string {
    const one = field.message ? this.refer(field.message) : field.enum ? this.refer(field.enum) : SCALARS[field.scalar!][1];
    if (field.fieldKind === "map") return `globalThis.Map<${SCALARS[field.mapKey][1]}, ${one}>`;
    return field.fieldKind === "list" ? `${one}[]` : one;
  }

  private enum(found: DescEnum): void {
    const name = nameOf(found);
    const values = found.values.map((value) => `  ${value.localName}: ${value.number},\n`);
    const names = new Map(found.values.map((value) => [value.number, value.localName]));
    const reverse = Array.from(names, ([number, local]) => `  ${number < 0 ? `"${number}"` : number}: "${local}",\n`);
    this.js.push(`export const ${name} = {\n${values.join("")}${reverse.join("")}};\n`);
    const members = found.values.map((value) => `${this.comments.of(value, "  ")}  ${value.localName} = ${value.number},\n`);
    this.types.push(`${this.comments.of(found, "")}export declare enum ${name} {\n${members.join("")}}\n`);
  }

  private service(service: DescService): void {
    const roles = this.roles(service);
    const name = nameOf(service);
    refuseTwins(service.typeName, service.methods);
    const [js, types]: [string[], string[]] = [[], []];
    const streamedCommand = this.registry.getExtension("stead.streamed_command");
    const untilEnded = this.registry.getExtension("stead.until_ended");
    service.methods.forEach((method, index) => {
      const role = roles[index];
      // Each turn of a streamed command is handled as a unary call is.
      const kind = streamedCommand && getOption(method, streamedCommand) ? "unary" : method.methodKind;
      const streams = { unary: "", client_streaming: "in", server_streaming: "out", bidi_streaming: "both" }[kind];
      const [input, output] = [this.refer(method.input), this.refer(method.output)];
      const key = keyPaths(method.input).join(" ");
      const isUnordered = role === "query" || method.idempotency === NO_SIDE_EFFECTS || (untilEnded && getOption(method, untilEnded));
      const checked = streams === "both" ? checkedPaths(method, this.registry).join(" ") : "";
      let afterKey = isUnordered ? ', "unordered"' : "";
      if (checked) afterKey = `${afterKey || ', ""'}, "${checked}"`;
      const more = key ? `, "${streams}", "${role ?? ""}", "${key}"${afterKey}` : role ? `, "", "${role}"` : streams && `, "${streams}"`;
      js.push(`  ${property(method.localName)}: ["${method.name}", ${input}, ${output}${more}],\n`);
      const traits = [
        ...(streams === "in" || streams === "both" ? ["readonly streamsRequest: true"] : []),
        ...(streams === "out" || streams === "both" ? ["readonly streamsResponse: true"] : []),
        ...(role ? [`readonly role: "${role}"`] : []),
      ];
      const trait = traits.length ? ` & { ${traits.join("; ")} }` : "";
      types.push(`${this.comments.of(method, "  ")}  readonly ${property(method.localName)}: $Method<${input}, ${output}>${trait};\n`);
    });
    this.js.push(`export const ${name} = /* @__PURE__ */ $service("${service.typeName}", {\n${js.join("")}});\n`);
    const type = `{\n  readonly $type: "${service.typeName}";\n${types.join("")}}`;
    this.types.push(`${this.comments.of(service, "")}export declare const ${name}: ${type};\n`);
  }

  /** The roles of the methods, if the service belongs to a workflow. */
  private roles(service: DescService): string[] {
    const option = this.registry.getExtension("stead.workflow_role");
    const said = (method: DescMethod) => (option && hasOption(method, option) ? ROLES[Number(getOption(method, option))]! : "");
    const roles = service.methods.map(said);
    if (roles.every((role) => role === "")) return [];
    const isLive = (method: DescMethod) => method.methodKind === "server_streaming";
    const first = service.methods.findIndex((method) => !isLive(method));
    if (!roles.includes("start") && roles[first] === "") roles[first] = "start";
    service.methods.forEach((method, index) => {
      if (isLive(method)) return;
      const fail = (text: string) => {
        throw new Failure(`${service.typeName}.${method.name}: ${text}`);
      };
      const role = roles[index]!;
      if (role === "") fail("a method of a workflow needs a (stead.workflow_role)");
      if (role === "start" && roles.indexOf("start") !== index) fail("another method starts the workflow already");
      if (method.methodKind !== "unary") fail("it streams; a method of a workflow takes one message and answers one");
      if (role !== "query" && !["stead.workflow.v1.Status", "google.protobuf.Empty"].includes(method.output.typeName)) {
        fail("what starts, signals or cancels a workflow answers stead.workflow.v1.Status or google.protobuf.Empty");
      }
    });
    if (!roles.includes("start")) {
      throw new Failure(`${service.typeName}: no method starts the workflow; the first one has another (stead.workflow_role)`);
    }
    return roles;
  }
}

/** The label of a field that is neither in a oneof nor a map. */
function label(field: DescField): "" | "optional" | "required" | "repeated" | "packed" {
  if (field.fieldKind === "list") return field.packed ? "packed" : "repeated";
  if (field.fieldKind === "message") return "";
  // EXPLICIT is 1, IMPLICIT 2, LEGACY_REQUIRED 3.
  return field.presence === 1 ? "optional" : field.presence === 3 ? "required" : "";
}

function* allMessages(messages: readonly DescMessage[]): Generator<DescMessage> {
  for (const message of messages) {
    yield* allMessages(message.nestedMessages);
    yield message;
  }
}

/** Two names of a .proto may become one. */
function refuseTwins(owner: string, members: readonly { name: string; localName: string }[]): void {
  const seen = new Map<string, string>();
  for (const { name, localName } of members) {
    if (seen.has(localName)) throw new Failure(`${owner}: ${seen.get(localName)} and ${name} are both ${localName} in JavaScript; rename one`);
    seen.set(localName, name);
  }
}

function relativeModule(from: string, to: string): string {
  const path = posix.relative(posix.dirname(from), to);
  return `${path.startsWith(".") ? "" : "./"}${path}.js`;
}

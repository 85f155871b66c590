// Writes dist/globals.d.ts: the types of the globals in the lists of src/platform, and of no others.
// They are taken from TypeScript's declarations for web workers, so packages find the types that they were written against.

import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

const OF_THE_ENGINE = ["atob", "btoa", "queueMicrotask"];
/** Their types in a worker promise more, or something else. The SDK's own globals.d.ts declares them. */
const DECLARED_BY_HAND = ["self", "navigator", "Navigator", "setTimeout", "setInterval", "clearTimeout", "clearInterval"];
/** Members that would bring in half a browser, or that a function lacks. */
const LEFT_OUT = /^ {4}(createObjectURL|revokeObjectURL|initMessageEvent|initCustomEvent|\w+ResourceTiming\w*|onresourcetimingbufferfull|readonly webkitRelativePath)\b/;
/** What `src/platform/wasm` lacks. */
const NOT_OF_WASM = /^ {4}(function \w+Streaming.*|var (Exception|Tag): \{[^]*?\};|var JSTag.*| {4}customSections.*)\n/gm;
const NARROWED = { Transferable: "ArrayBuffer | MessagePort", MessageEventSource: "MessagePort", CompressionFormat: '"deflate" | "deflate-raw" | "gzip"' };

const compiler = createRequire(createRequire(import.meta.url).resolve("typescript/package.json"));
const folder = dirname(compiler.resolve(`@typescript/typescript-${process.platform}-${process.arch}/package.json`));
const library = readFileSync(join(folder, "lib/lib.webworker.d.ts"), "utf8").replaceAll("\r\n", "\n");
const licence = library.slice(0, library.indexOf("*/") + 2);

/** @type {{ isValue: boolean, name: string, text: string }[]} */
const declarations = [];
const code = library.replace(/^ *\/\*[^]*?\*\/\n/gm, "").split("\n").filter((line) => !LEFT_OUT.test(line)).join("\n");
for (const [text, kind, name] of code.matchAll(/^(interface|type|declare var|declare function) (\w+)(?:.*\{\n[^]*?^\}.*|.*)$/gm)) {
  const narrowed = Object.entries(NARROWED).find(([key]) => key === name);
  declarations.push({ isValue: kind.startsWith("declare"), name, text: narrowed ? `type ${name} = ${narrowed[1]};` : text });
}

const { readParts } = await import(new URL("../dist/build/platform.js", import.meta.url).href);
/** @type {{ globals?: string[] }[]} */
const parts = await readParts();
const globals = [...OF_THE_ENGINE, ...parts.flatMap((part) => part.globals ?? [])].filter((name) => !DECLARED_BY_HAND.includes(name));

// A set's iterator also visits what is added meanwhile.
const chosen = new Set(declarations.filter(({ isValue, name }) => isValue && globals.includes(name)));
for (const { text } of chosen) {
  const words = new Set(text.match(/\b[A-Z]\w+/g));
  for (const one of declarations) if (!one.isValue && words.has(one.name)) chosen.add(one);
}
const texts = declarations.filter((one) => chosen.has(one)).map(({ text }) => text);
texts.push(/^declare namespace WebAssembly \{\n[^]*?^\}/m.exec(code)?.[0].replace(NOT_OF_WASM, "") ?? "");
writeFileSync(new URL("../dist/globals.d.ts", import.meta.url), `${licence}\n\n// A part of TypeScript's lib.webworker.d.ts, chosen by scripts/globals.js.\n\n${texts.join("\n\n")}\n`);

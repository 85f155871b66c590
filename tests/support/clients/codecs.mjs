// node codecs.mjs FOLDER: decodes and encodes each line of FOLDER/cases with the TypeScript SDK. Prints for each the
// result of Node, that of the engine, and the canonical encoding.
import { readFileSync } from "node:fs";
import { link } from "../../../guest-sdk/typescript/dist/build/engine.js";
import { generate, readDescriptors } from "../../../guest-sdk/typescript/dist/build/generate.js";
import { canonical } from "../../../guest-sdk/typescript/dist/protobuf/canonical.js";
import { message } from "../../../guest-sdk/typescript/dist/protobuf/codec.js";

const folder = process.argv[2];
const generated = generate(readDescriptors(`${folder}/descriptors`)).get("every.js");
const declare = `(($message) => { ${generated.replace(/^import .*|^export /gm, "")}; return Thing; })`;
const Thing = new Function(`return ${declare}`)()(message);

const { exports, printed, put } = link(readFileSync(new URL("../../../guest-sdk/typescript/dist/engine.wasm", import.meta.url)));
const text = (value) => put(new TextEncoder().encode(value));
exports.load(
  ...text(`(engine) => {
    const Thing = ${declare}(engine.message);
    engine.exports = { create(hex) { engine.print(Thing.encode(Thing.decode(Uint8Array.fromHex(hex))).toHex()); } };
  }`),
);

const hex = (bytes) => Buffer.from(bytes).toString("hex");
for (const line of readFileSync(`${folder}/cases`, "utf8").split("\n")) {
  const bytes = Buffer.from(line, "hex");
  exports["stead:function/entity@0.1.0#[constructor]instance"](...text(line), ...text(""));
  console.log([hex(Thing.encode(Thing.decode(bytes))), printed.pop().trim(), hex(canonical(Thing)(bytes))].join(","));
}

import buffer, { Buffer as Imported, isAscii, isUtf8 } from "node:buffer";
import { StringDecoder } from "string_decoder";
import { attempt, numbers } from "./attempt.js";

const ENCODINGS = ["utf8", "UTF-8", "hex", "base64", "base64url", "latin1", "binary", "ascii", "utf16le", "ucs-2"];
const TEXTS = ["", "a", "grüße €😀", "\ud83d", "\ufeffa", "YQ", "YQ=", "YQ==YQ==", "Y Q\n=", "-_+/", "a!b*c", "abcde", "0aF", "0azz11", "=YQ"];
const each = (list, run) => list.map((item) => attempt(() => run(item)));
const hello = () => Buffer.from("hello, hello");

export const bufferIdentity = () => [
  Imported === Buffer, buffer.Buffer === Buffer, Buffer.name, hello().constructor === Buffer, hello() instanceof Buffer, hello() instanceof Uint8Array,
  Buffer.isBuffer(hello().subarray(1)), Buffer.isBuffer(hello().map((byte) => byte)), Buffer.isBuffer(new Uint8Array()), JSON.stringify(hello()), `${hello()}`,
  each([...ENCODINGS, "", "utf32", undefined], Buffer.isEncoding), isUtf8(hello()), isUtf8(Uint8Array.of(255)), isAscii(Buffer.from("é")),
];

export const bufferFromText = () => [...ENCODINGS, "klingon"].map((name) => each(TEXTS, (text) => [Buffer.from(text, name).join(), Buffer.byteLength(text, name)]));

export function bufferToText() {
  const next = numbers(1);
  const odd = [0x41, 0x80, 0xbf, 0xc2, 0xe0, 0xa0, 0xed, 0xf0, 0x90, 0xf4, 0xff, 0, 0xd8, 0xdc];
  const samples = Array.from({ length: 80 }, () => Buffer.from(Array.from({ length: next(9) }, () => odd[next(odd.length)])));
  return ENCODINGS.map((name) => samples.map((bytes) => escape(bytes.toString(name, next(3) - 1, next(12)))));
}

export function bufferFromOthers() {
  const memory = Uint8Array.of(1, 2, 3, 4).buffer;
  Buffer.from(memory, 1, 2)[0] = 9;
  const sources = [[1, 256, -1, "7"], new Uint16Array([258]), memory, { length: 2, 0: 5 }, { type: "Buffer", data: [1] }, new String("a"), new DataView(memory), 5, null, {}];
  return [each(sources, Buffer.from), attempt(() => Buffer.from(memory, 5)), attempt(() => Buffer.from(memory, 1, 4)), Buffer.copyBytesFrom(new Uint16Array([1, 2]), 1)];
}

export const bufferAllocation = () => [
  each([[3], [5, "ab"], [3, 257], [4, "YWI=", "base64"], [2, ""], [3, Uint8Array.of(1, 2)], [2, "zz", "hex"], ["3"], [-1], [NaN]], (given) => Buffer.alloc(...given)),
  each([undefined, 0, 3, 30], (length) => Buffer.concat([hello(), Uint8Array.of(1)], length)),
  attempt(() => Buffer.concat(["a"])),
  each([["x", 2], ["xy", 1, 4], ["61", "hex"], [1, 0, 99], [true]], (given) => hello().fill(...given)),
];

export function bufferSearch() {
  const questions = [["llo"], ["llo", 3], ["llo", -4], ["llo", -99], ["llo", 99], [""], ["", 99], [108], [364], ["6c6f", "hex"], [Buffer.from("o, ")], ["x"], [{}], ["h", null]];
  return ["indexOf", "lastIndexOf", "includes"].map((method) => each(questions, (given) => hello()[method](...given)));
}

export function bufferWriting() {
  const changed = (run) => (given) => {
    const target = Buffer.alloc(6);
    return [run(target, given), target];
  };
  const shared = hello();
  shared.slice(1, -1)[0] = 0;
  return [
    each([["abc"], ["a€€"], ["abc", 4], ["abc", 1, 1], ["6162", "hex"], ["abc", 1, "utf16le"], ["a", 7], [1]], changed((target, given) => target.write(...given))),
    each([[], [2], [2, 3], [0, 3, 5], [9], [-1], [0, 5, 2], [0, 0, 99]], changed((target, given) => hello().copy(target, ...given))),
    each(["hello", "hello, hello", "i"], (text) => [hello().compare(Buffer.from(text)), hello().equals(Buffer.from(text)), hello().compare(Buffer.from(text), 0, 1, 7, 8)]),
    each(["swap16", "swap32", "swap64"], (method) => hello()[method]()),
    shared,
  ];
}

export function bufferNumbers() {
  const kinds = ["Int8", "UInt8", ...["Int16", "Uint16", "Int32", "UInt32", "Float", "Double", "Int", "UInt", "BigInt64", "BigUInt64"].flatMap((kind) => [`${kind}LE`, `${kind}BE`])];
  return kinds.map((kind) => {
    const values = kind.startsWith("Big") ? [0n, -1n, 2n ** 63n, 2n ** 64n] : [0, -1, 1.5, 127, 128, -129, 65535, -70000, 2 ** 31, 2 ** 32, -(2 ** 39)];
    const written = each(values, (value) => {
      const bytes = Buffer.alloc(9);
      return [bytes[`write${kind}`](value, 1, 5), bytes.join(), bytes[`read${kind}`](1, 5)];
    });
    return [written, each([undefined, 12, -1, 0.5, "1"], (offset) => hello()[`read${kind}`](offset, 5))];
  });
}

export function stringDecoder() {
  const next = numbers(2);
  return ["utf8", "utf16le", "base64", "hex", "latin1"].map((name) => {
    const [decoder, bytes] = [new StringDecoder(name), Buffer.from("aé€😀b😀😀€é😀", name === "utf16le" ? name : "utf8").subarray(0, -1)];
    let text = "";
    for (let at = 0; at < bytes.length; ) text += decoder.write(bytes.subarray(at, (at += next(4))));
    return [decoder.encoding, escape(text + decoder.end())];
  });
}

import { attempt, bytes } from "./helpers.js";

export function valuesAreCloned() {
  class Point {
    x = 1;
    get y() {
      return 2;
    }
  }
  const sparse = Object.assign(new Array(3), { 1: "b", extra: 1 });
  const values = [undefined, -0, 1n, new Date(5), /a/giu, new Map([[{ k: 1 }, new Set([1])]]), new Float64Array([1.5]), new Point(), { [Symbol()]: 1 }, JSON.parse('{"__proto__":1}')];
  const copies = structuredClone(values);
  return [copies, copies.map((copy, at) => copy === values[at]), Object.keys(structuredClone(sparse)), structuredClone([Object(1), Object("s"), Object(2n)]).map((box) => [typeof box, box.valueOf()])];
}

export function cyclesAndSharedBuffersStay() {
  const { buffer } = bytes(1, 2, 3, 4);
  const value = { views: [new Uint8Array(buffer, 1, 2), new DataView(buffer, 2)], map: new Map() };
  value.map.set(value, value);
  const copy = structuredClone(value);
  return [copy.views, copy.map.get(copy) === copy, copy.views[0].buffer === copy.views[1].buffer, copy.views[0].buffer === buffer];
}

export const errorsKeepTheirKindAndCause = () =>
  [new RangeError("m", { cause: { a: 1 } }), Object.assign(new Error("m"), { name: "Own", code: 1 }), new TypeError()].map((error) => {
    const copy = structuredClone(error);
    return [copy.name, copy.message, copy.cause, copy.code, copy.stack === error.stack];
  });

export const whatCannotBeClonedIsRefused = () =>
  [() => {}, Symbol(), { inner: [() => {}] }, new WeakMap(), Promise.resolve(), [].keys()].map((value) => attempt(() => structuredClone(value)));

export function buffersAreTransferred() {
  const [moved, kept] = [bytes(1, 2), bytes(3)];
  const copy = structuredClone({ moved }, { transfer: [moved.buffer] });
  const failures = [() => structuredClone([kept, Symbol()], { transfer: [kept.buffer] }), () => structuredClone(1, { transfer: [kept.buffer, kept.buffer] })].map(attempt);
  return [copy, moved.length, failures, kept];
}

export async function blobsAreCloned() {
  const copy = structuredClone(new Blob(["a"], { type: "text/x" }));
  return [copy.type, await copy.text()];
}

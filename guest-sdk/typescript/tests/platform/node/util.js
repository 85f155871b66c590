import assert from "node:assert";
import strict from "node:assert/strict";
import util, { callbackify, format, inspect, isDeepStrictEqual, promisify } from "node:util";
import types from "node:util/types";
import { attempt } from "./attempt.js";

function cycle() {
  const value = { list: [] };
  value.list.push(value);
  return value;
}

class Point {
  x = 1;
}

const values = () => [
  1, "1", 0, -0, NaN, null, undefined, 1n, {}, [], [1], ["1"], new Array(1), [undefined], { x: 1 }, { x: "1" }, { x: 1, y: undefined }, new Point(), Object.create(null),
  new Date(0), new Date(1), /a/, /a/g, new Map([[{}, 1]]), new Map([[{}, 2]]), new Set([1, [2]]), new Set([[2], 1]), Uint8Array.of(1), Int8Array.of(1), Buffer.from([1]),
  new Number(1), new Number(2), cycle(), new ArrayBuffer(1), new ArrayBuffer(2), { [Symbol.for("s")]: 1 }, new URL("http://a/"), new URL("http://b/"),
];

export function deepEquality() {
  const all = () => [...values(), new Error("a"), new Error("b"), new TypeError("a")];
  const loosely = (first, second) => attempt(() => assert.deepEqual(first, second)) === undefined;
  return [isDeepStrictEqual, loosely].map((equal) => all().map((first) => all().map((second) => Number(equal(first, second))).join("")));
}

export const inspection = () => [
  // Versions of Node.js differ in the last five.
  ...values().slice(0, -5).map((value) => inspect(value)),
  inspect({ a: { b: { c: { d: 1 } } }, text: "it's", list: Array.from({ length: 120 }, (_, at) => at) }),
  inspect({ [inspect.custom]: () => "custom" }),
  inspect({ a: [1, { b: 2 }] }, { depth: null, compact: false, colors: true }),
  inspect([Point, cycle, async () => {}, Symbol("s"), new WeakMap()]),
  inspect(new RangeError("boom")).split("\n")[0],
];

export const formatting = () => [format("%s|%d|%i|%f|%j|%O|%%|%c", "a", "1.5", 1.5, "2.5", { a: 1 }, [1], "css", "more", { b: 2 }), format("%s %s", 1n), format(1, "a"), format()];

export function typeTests() {
  const names = Object.keys(types).filter((name) => !/Proxy|Float16|EventTarget/.test(name)).sort();
  const all = [...values(), new Error(), Promise.resolve(), async () => {}, function* () {}, new DataView(new ArrayBuffer(1)), new WeakSet(), new Map().keys(), Object.create(Date.prototype)];
  return all.map((value) => names.filter((name) => util.types[name](value)).join());
}

export async function callbacksAndPromises() {
  const add = promisify((a, b, done) => (b ? done(null, a + b) : done(new RangeError())));
  const back = (run) => new Promise((resolve) => callbackify(run)((error, value) => resolve([error?.code, value])));
  const custom = promisify(Object.assign(() => {}, { [promisify.custom]: async () => "custom" }));
  return [await add(1, 2), await add(1, 0).catch((error) => error), await custom(), await back(async () => 1), await back(() => Promise.reject(null)), attempt(() => promisify(1))];
}

export async function assertions() {
  const boom = () => {
    throw Object.assign(new TypeError("boom"), { code: "B" });
  };
  const checks = [
    () => assert(1), () => assert(0), () => assert.ok("", new RangeError()), () => assert.equal(1, "1"), () => strict.equal(1, "1"), () => assert.notStrictEqual(NaN, NaN),
    () => assert.match("a", /b/), () => assert.ifError(0), () => assert.fail(), () => assert.throws(() => {}), () => assert.doesNotThrow(boom), () => assert.doesNotThrow(boom, RangeError),
    ...[TypeError, RangeError, /boom/, /bang/, { code: "B", message: /^b/ }, { code: "C" }, () => true, () => 1].map((expected) => () => assert.throws(boom, expected)),
  ];
  const { message, actual, expected, operator, generatedMessage } = await (async () => strict.deepEqual([1], [2], "mine"))().catch((error) => error);
  const waited = await Promise.allSettled([assert.rejects(async () => boom(), TypeError), assert.rejects(Promise.resolve()), assert.doesNotReject(async () => boom())]);
  return [checks.map(attempt), message.split("\n")[0], actual, expected, operator, generatedMessage, waited];
}

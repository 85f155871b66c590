import { channel, subscribe } from "node:diagnostics_channel";
import common from "./common.cjs";
import { attempt, numbers } from "./attempt.js";

const awaited = await Promise.resolve("at the top");

export const modules = async () => [common.facts(), awaited, (await import("./attempt.js")).attempt === attempt, (await import("node:path")).sep, new URL(import.meta.url).protocol];

export const strictMode = () => [attempt(() => (Object.freeze({ a: 1 }).a = 2)), (function () { return this; })()];

export function diagnostics() {
  const seen = [channel("test").hasSubscribers];
  subscribe("test", (...values) => seen.push(values));
  channel("test").publish(1);
  return seen;
}

class Failure extends Error {
  static of = () => new Failure();
  name = this.constructor.name;
}

// The bundle has a global and a class of the SDK with these names.
class Event {}
class Rejection extends Failure {}

export const namesOfClasses = () => [Failure.of().name, Event.name, new Rejection().name];

export function sorting() {
  const next = numbers(3);
  const comparators = [(a, b) => a.key - b.key, (a, b) => (a.key > b.key ? 1 : -1), (a, b) => (a.key < b.key ? -1 : 1), (a, b) => a.key > b.key, () => -1, () => NaN];
  const lists = [2, 5, 9, 40, 300].map((length) => Array.from({ length }, (_, at) => ({ key: next(7), at })));
  const sparse = Object.assign([], { 0: 3, 1: undefined, 3: 1 }).sort((a, b) => a - b);
  const orders = lists.map((list) => comparators.map((compare) => list.toSorted(compare).map(({ at }) => at).join()));
  return [orders, Object.entries(sparse), [10, 9].sort(), attempt(() => [1n, 2n].sort((a, b) => a - b)), attempt(() => [].sort(1))];
}

export function lastMatch() {
  const parts = () => [RegExp.$1, RegExp.$2, RegExp.$3, RegExp.lastMatch, RegExp.leftContext, RegExp.rightContext];
  return [/(y+)-(M)?/.test("a yyyy- b") && parts(), /x/.test("a") || parts(), "a1b2".replace(/(\d)/g, "") && parts()];
}

export function stacks() {
  const [plain, given] = [{ name: "Plain", message: "text" }, Object.assign(new Error("a"), { stack: "mine" })];
  Error.captureStackTrace(plain);
  const before = Error.prepareStackTrace;
  Error.prepareStackTrace = (_, sites) => sites;
  const [site] = new Error().stack;
  Error.prepareStackTrace = before;
  return [[new TypeError("boom"), plain, given].map(({ stack }) => stack.split("\n")[0]), /\n {4}at /.test(new Error().stack), site.isEval()];
}

export const numberFormats = () => [1.005, 2.5, 0.5, -1.5, 1e21, 1e-7, 123456.789, 0.000001234].map((n) => [`${n}`, n.toFixed(0), n.toFixed(2), n.toPrecision(3), n.toExponential(1), n.toString(2)]);

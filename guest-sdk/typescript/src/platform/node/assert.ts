// `node:assert`. Generated messages name both values, but have no diff.

import { inspect } from "../../guest/console.js";
import { isDeepEqual } from "./deep-equal.js";
import { requireFunction, wrongType } from "./errors.js";

type Message = string | Error | undefined;
type Comparison = (actual: unknown, expected: unknown, message?: Message) => void;

interface Details {
  message?: string | undefined;
  actual?: unknown;
  expected?: unknown;
  operator?: string;
}

const shown = (value: unknown): string => inspect(value, 0, []);

export class AssertionError extends Error {
  constructor({ message, actual, expected, operator }: Details) {
    super(message ?? `${shown(actual)} ${operator} ${shown(expected)}`);
    Object.defineProperty(this, "name", { value: "AssertionError", writable: true, configurable: true });
    Object.assign(this, { generatedMessage: !message, code: "ERR_ASSERTION", actual, expected, operator });
  }
}

function refuse(message: Message, generated: string, details: Details): never {
  if (message instanceof Error) throw message;
  throw Object.assign(new AssertionError({ ...details, message: message ?? generated }), { generatedMessage: !message });
}

function comparison(operator: string, relation: string, holds: (actual: unknown, expected: unknown) => boolean): Comparison {
  return (actual, expected, message) => {
    if (!holds(actual, expected)) refuse(message, `Expected ${shown(actual)} ${relation} ${shown(expected)}`, { actual, expected, operator });
  };
}

const isLooselyEqual = (first: unknown, second: unknown): boolean => first == second || Object.is(first, second);

function matches(text: unknown, pattern: unknown, isWanted: boolean): boolean {
  if (!(pattern instanceof RegExp)) throw wrongType("regexp", "an instance of RegExp", pattern);
  return typeof text === "string" && pattern.test(text) === isWanted;
}

export const equal = /* @__PURE__ */ comparison("==", "to equal", isLooselyEqual);
export const notEqual = /* @__PURE__ */ comparison("!=", "not to equal", (a, b) => !isLooselyEqual(a, b));
export const strictEqual = /* @__PURE__ */ comparison("strictEqual", "to be", (a, b) => Object.is(a, b));
export const notStrictEqual = /* @__PURE__ */ comparison("notStrictEqual", "not to be", (a, b) => !Object.is(a, b));
export const deepEqual = /* @__PURE__ */ comparison("deepEqual", "to be loosely deep-equal to", (a, b) => isDeepEqual(a, b, false));
export const notDeepEqual = /* @__PURE__ */ comparison("notDeepEqual", "not to be loosely deep-equal to", (a, b) => !isDeepEqual(a, b, false));
export const deepStrictEqual = /* @__PURE__ */ comparison("deepStrictEqual", "to be strictly deep-equal to", (a, b) => isDeepEqual(a, b, true));
export const notDeepStrictEqual = /* @__PURE__ */ comparison("notDeepStrictEqual", "not to be strictly deep-equal to", (a, b) => !isDeepEqual(a, b, true));
export const match = /* @__PURE__ */ comparison("match", "to match", (a, b) => matches(a, b, true));
export const doesNotMatch = /* @__PURE__ */ comparison("doesNotMatch", "not to match", (a, b) => matches(a, b, false));

export function ok(actual: unknown, message?: Message): void {
  if (!actual) refuse(message, "The expression evaluated to a falsy value", { actual, expected: true, operator: "==" });
}

export const fail = (message?: Message): never => refuse(message, "Failed", { operator: "fail" });

export function ifError(actual: unknown): void {
  if (actual === null || actual === undefined) return;
  refuse(undefined, `ifError got unwanted exception: ${actual instanceof Error ? actual.message : shown(actual)}`, { actual, expected: null, operator: "ifError" });
}

function isExpected(error: unknown, expected: unknown): boolean {
  if (expected instanceof RegExp) return expected.test(String(error));
  if (typeof expected === "function") {
    if (expected.prototype && error instanceof expected) return true;
    return expected !== Error && !(expected.prototype instanceof Error) && expected.call({}, error) === true;
  }
  if (typeof error !== "object" || error === null) return false;
  return [...Object.keys(expected as object), ...(expected instanceof Error ? ["name", "message"] : [])].every((key) => {
    const [found, wanted] = [Reflect.get(error, key), Reflect.get(expected as object, key)];
    return wanted instanceof RegExp && typeof found === "string" ? wanted.test(found) : key in error && isDeepEqual(found, wanted, true);
  });
}

/** A list of the error, or an empty one. */
function thrownBy(run: () => unknown): unknown[] {
  requireFunction(run, "fn");
  try {
    run();
    return [];
  } catch (error) {
    return [error];
  }
}

const rejectionOf = (run: Promise<unknown> | (() => Promise<unknown>)): Promise<unknown[]> => (typeof run === "function" ? run() : run).then(() => [], (error) => [error]);

function expectError(operator: string, kind: string, errors: unknown[], expected?: unknown, message?: Message): void {
  if (typeof expected === "string") [expected, message] = [undefined, expected];
  const [actual] = errors;
  if (errors.length === 0) refuse(undefined, `Missing expected ${kind}${message ? `: ${message}` : "."}`, { expected, operator });
  if (expected && !isExpected(actual, expected)) refuse(message, `The error ${shown(actual)} is not as expected: ${shown(expected)}`, { actual, expected, operator });
}

function expectNone(operator: string, kind: string, errors: unknown[], expected?: unknown, message?: Message): void {
  if (errors.length === 0) return;
  if (typeof expected === "string") [expected, message] = [undefined, expected];
  const [actual] = errors;
  if (expected && !isExpected(actual, expected)) throw actual;
  refuse(undefined, `Got unwanted ${kind}${message ? `: ${message}` : "."}\nActual message: "${(actual as Error | undefined)?.message}"`, { actual, expected, operator });
}

type Expectation = [expected?: unknown, message?: Message];
type Rejecting = Parameters<typeof rejectionOf>[0];

export const throws = (run: () => unknown, ...rest: Expectation): void => expectError("throws", "exception", thrownBy(run), ...rest);
export const doesNotThrow = (run: () => unknown, ...rest: Expectation): void => expectNone("doesNotThrow", "exception", thrownBy(run), ...rest);
export const rejects = async (run: Rejecting, ...rest: Expectation): Promise<void> => expectError("rejects", "rejection", await rejectionOf(run), ...rest);
export const doesNotReject = async (run: Rejecting, ...rest: Expectation): Promise<void> => expectNone("doesNotReject", "rejection", await rejectionOf(run), ...rest);

const COMMON = { AssertionError, ok, fail, ifError, strictEqual, notStrictEqual, deepStrictEqual, notDeepStrictEqual, match, doesNotMatch, throws, doesNotThrow, rejects, doesNotReject };

function strictMode(): object {
  const assert = (actual: unknown, message?: Message): void => ok(actual, message);
  return Object.assign(assert, COMMON, { equal: strictEqual, notEqual: notStrictEqual, deepEqual: deepStrictEqual, notDeepEqual: notDeepStrictEqual, strict: assert });
}

export const strict = /* @__PURE__ */ strictMode();
export default /* @__PURE__ */ Object.assign(ok, COMMON, { equal, notEqual, deepEqual, notDeepEqual, strict });

// What engine/quickjs changes. An instruction is fast only from its second time, so everything here runs more than once.

import { attempt, numbers } from "./attempt.js";

const shown = (value) => (Object.is(value, -0) ? "-0" : `${typeof value} ${String(value)}`);
const twice = (run) => [shown(attempt(run)), shown(attempt(run))].join();

const same = {};
const OPERANDS = [
  ...[0, -0, 1, -1, 3, -7, 32, 0.5, -2.5, 2 ** 31 - 1, -(2 ** 31), 2 ** 31, 2 ** 32 + 5, 2 ** 53, 2 ** 63, -(2 ** 63), 1e300, NaN, Infinity],
  ...["", "a", "a!".slice(0, 1), "ä", "€", "1", "ab", ["a", "b"].join(""), "ac", true, false, null, undefined, 1n, 2n ** 70n, same, {}],
];

export function binaryOperators() {
  const operators = ["+", "-", "*", "/", "%", "&", "|", "^", "<<", ">>", ">>>", "<", "<=", ">", ">=", "==", "!=", "===", "!==", "&&", "||", "??"];
  // As a value, as the condition of a branch, and in an assignment.
  const forms = (it) => [`return a ${it} b`, `return a ${it} b ? 1 : 2`, `let c = a; c = c ${it} b; return c`];
  return operators.flatMap(forms).map((code) => {
    const run = new Function("a", "b", code);
    return `${code}: ${OPERANDS.flatMap((a) => OPERANDS.map((b) => shown(attempt(() => run(a, b))))).reduce(digest, 0)}`;
  });
}

function digest(sum, text) {
  for (let at = 0; at < text.length; at++) sum = (Math.imul(sum, 31) + text.charCodeAt(at)) | 0;
  return sum;
}

export function unaryOperators() {
  const changes = ["b++", "b--", "++b", "--b", "b += 1"];
  const forms = [
    ...["!a", "~a", "a === null", "a === undefined", "a == null", "a.length", "a?.length"].map((it) => `return ${it}`),
    ...changes.flatMap((it) => [`let b = a; ${it}; return b`, `var b = a; ${it}; return b`, `let b = a; return [${it}, b].join()`]),
    "b = a; let b",
  ];
  return forms.map((code) => new Function("a", code)).map((run) => OPERANDS.map((a) => twice(() => run(a))).join());
}

export function propertiesOfChangingObjects() {
  const next = numbers(5);
  const names = ["a", "b", "length", "push", "0"];
  const made = () => [{}, { a: 1, b: 2 }, { b: 3, a: 4 }, [5], "text", new Uint8Array(1), new Proxy({}, { get: () => 6 }), Object.create(null), 7];
  const sites = names.flatMap((name) => {
    const member = name === "0" ? "[0]" : `.${name}`;
    return [`const { ${name}: value } = o; return value`, `return o${member}`, `"use strict"; o${member} = n; return o${member}`];
  });
  const functions = sites.map((code) => new Function("o", "n", code));
  const changes = [
    (object, name) => delete object[name],
    (object, name, n) => Object.defineProperty(object, name, { get: () => n, configurable: true }),
    (object, name, n) => Object.defineProperty(object, name, { value: n, writable: false, configurable: true }),
    (object, name, n) => Object.setPrototypeOf(object, { [name]: n }),
    (object, name, n) => Object.setPrototypeOf(object, Object.create({ [name]: n })),
    (object) => Object.preventExtensions(object),
  ];
  return Array.from({ length: 40 }, () => {
    const objects = made();
    return Array.from({ length: 300 }, (_, n) => {
      const object = objects[next(objects.length)];
      if (next(8) === 0 && !ArrayBuffer.isView(object)) attempt(() => changes[next(changes.length)](object, names[next(names.length)], n));
      const run = functions[next(functions.length)];
      return twice(() => [run(object, n % 9)].map((value) => (typeof value === "function" ? "function" : value))[0]);
    }).reduce(digest, 0);
  });
}

export function elements() {
  const classes = [Array, Uint8Array, Int8Array, Int32Array, Uint32Array, Float32Array, Float64Array];
  const lists = [...classes.map((type) => type.of(-1, 0.5, 2 ** 31)), Object.freeze([1, 2]), Object.assign([], { 2: 1 }), "abc"];
  const read = (list, at) => list[at];
  const write = (list, at) => (list[at] = 9);
  return [read, write, read].map((run) => lists.map((list) => [0, 1, 2, 3, -1, 0.5].map((at) => twice(() => run(list, at))).join()));
}

export function objectsThatShareShapes() {
  const next = numbers(7);
  const objects = Array.from({ length: 2_000 }, (_, n) => {
    const object = next(2) ? {} : Object.create({ inherited: n });
    for (let left = next(30); left > 0; left--) {
      const name = `p${next(4) ? left : next(40)}`;
      if (next(10) === 0) delete object[name];
      else Object.defineProperty(object, name, { value: n, enumerable: next(5) > 0, writable: true, configurable: true });
    }
    return object;
  });
  return objects.map((object) => JSON.stringify([{ ...object }, Object.getOwnPropertyNames(object)])).reduce(digest, 0);
}

export function searches(seed = 11) {
  const next = numbers(seed);
  const pick = (list) => list[next(list.length)];
  const atoms = ["a", "B", "k", "é", "😀", "\\n", ".", "\\d", "\\s", "\\w", "[a-c]", "[^a]", "[K-Z€]", "\\S", "[^]", "[?-`]"];
  const assertions = ["^", "^", "$", "\\b", "(?=a)", "(?!b)", "(?<=a)", "(?<!^)", "(?=(a+|B))", "(?!\\w*k)", "(?<=a+|k)"];
  const term = (depth) => {
    if (next(4) === 0) return pick(assertions);
    const atom = depth > 0 && next(3) === 0 ? `(${pick(["", "?:"])}${pattern(depth - 1)})` : pick(atoms);
    return atom + pick(["", "", "", "?", "*", "+", "*?", "{2}", "{0,2}", "{2,}", "{1,3}"]);
  };
  const pattern = (depth) => Array.from({ length: 1 + next(3) }, () => Array.from({ length: 1 + next(2) }, () => term(depth)).join("")).join("|");
  const text = () => Array.from({ length: next(9) }, () => pick([..."aAbBkK1 \né€"])).join("");
  return Array.from({ length: 1_500 }, () => {
    const expression = new RegExp(pattern(2), pick(["g", "gi", "gm", "gu", "giu", "gy", "gs"]));
    const found = [text(), text(), `😀${text()}`].map((it) => [...it.matchAll(expression)].map((match) => [match.index, ...match]));
    // V8 also tries the middle of a surrogate pair, against the standard.
    const compared = found.map((matches, at) => matches.filter(([index]) => !(expression.unicode && at === 2 && index === 1)));
    const others = [text().split(expression), text().replace(expression, "<$&>"), expression.test(text()), expression.lastIndex];
    return `${expression} ${digest(0, JSON.stringify([compared, others]))}`;
  });
}

export const repetitionsGiveBackWholeCharacters = () => [/(.+)(.)/u, /(.+)(.)/, /([😀-😎]{1,3})(\S)/u, /(\p{L}*)(.)/iu].map((pattern) => pattern.exec("é😀😁😂").slice());

export function changesOfRegExpAreSeen() {
  const run = () => [/a/dgimsuy.flags, /b/.test("a"), "xay".split(/b/)];
  const { exec } = RegExp.prototype;
  const changes = { dotAll: { get: () => false }, exec: { value: (text) => exec.call(/a/, text) } };
  return Object.entries(changes).map(([name, change]) => {
    const original = Object.getOwnPropertyDescriptor(RegExp.prototype, name);
    Object.defineProperty(RegExp.prototype, name, change);
    const changed = run();
    Object.defineProperty(RegExp.prototype, name, original);
    return [changed, run()];
  });
}

export function aCharacterThatNamesASymbolStaysText() {
  const first = (text) => text[0];
  const symbols = [Symbol(first("þ!")), Symbol.for(first("ð!"))];
  return [...symbols.map(String), ...["þ!", "ð!"].map((text) => [{ [first(text)]: 1 }, new Set([text.slice(0, 1)]).has(first(text))])];
}

export function aComparatorThatThrowsLosesNoItem() {
  return [1, 30, 90].map((calls) => {
    const list = Array.from({ length: 40 }, (_, at) => (at * 7) % 40);
    const thrown = attempt(() => list.sort((a, b) => (calls-- > 0 ? a - b : undefined.field)));
    return [thrown, new Set(list).size];
  });
}

export function sortWritesEveryItemBack() {
  const list = [1, 2, 3];
  list.sort((a, b) => ((list[0] = 9), a - b));
  return [list, attempt(() => Object.freeze([1, 2]).sort((a, b) => a - b))];
}

export const spreadOfPrimitives = () => ["hi", "", 5, true, null].map((value) => ({ ...value }));

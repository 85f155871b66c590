// The engine has its own JSON.parse and JSON.stringify.

import { attempt, numbers } from "./attempt.js";

const NUMBERS = [
  "0",
  "-0",
  "-0.0",
  "7",
  "0.1",
  "-12.345",
  "2147483648",
  "999999999999999",
  "9007199254740993",
  "1e3",
  "1.5E-7",
];
const TEXTS = ['""', '"a"', '"b"', '"0"', '"__proto__"', '"é€😀"', '"\\n\\"\\u0041"', '"\\ud800"'];
const PRIMITIVES = [...NUMBERS, ...TEXTS, "true", "false", "null"];

export function randomJson(seed = 3) {
  const next = numbers(seed);
  const pick = (list) => list[next(list.length)];
  const several = (member) => Array.from({ length: pick([0, 1, 2, 3, 10]) }, member).join(pick([",", " ,\n"]));
  const valid = (depth) => {
    if (depth === 0 || next(3) === 0) return next(4) ? pick(PRIMITIVES) : `${next(1e7)}.${next(1e7)}`;
    return next(2)
      ? `[${several(() => valid(depth - 1))}]`
      : `{${several(() => `${pick(TEXTS)}:${valid(depth - 1)}`)}}`;
  };
  const damaged = (text, at) => text.slice(0, at) + pick(["", ...',:[]{}".-e\n']) + text.slice(at + next(2));
  return Array.from({ length: 400 }, () => {
    const whole = valid(2);
    const text = next(3) ? whole : damaged(whole, next(whole.length));
    const visited = [];
    const change = (key, value) => {
      visited.push(key, Object.is(value, -0));
      return key === "b" || key === "1" ? undefined : value;
    };
    const written = attempt(() => [
      JSON.stringify(JSON.parse(text)),
      JSON.stringify(JSON.parse(text, change), null, 2),
      JSON.stringify(JSON.parse(text), change, "\t"),
      JSON.stringify(JSON.parse(text), ["b", 0, "a"]),
    ]);
    return JSON.stringify([text, written, visited]);
  });
}

export function jsonOfUnusualValues() {
  const circle = { list: [] };
  circle.list.push(circle);
  const shared = {};
  const shrinking = {
    get a() {
      return delete this.b;
    },
    b: 1,
  };
  const boxed = ["a", 1, true, 1n, Symbol()].map(Object);
  const proxies = [[1], { a: 1 }].map((target) => new Proxy(target, {}));
  const others = [undefined, NaN, 1n, Symbol(), Object, new Date(0), new Uint8Array(2), { toJSON: (key) => [key] }];
  const values = [circle, [shared, shared], shrinking, ...boxed, ...proxies, ...others];
  return values.map((value) => attempt(() => JSON.stringify([value, { value }], null, 1)));
}

export function aReviverSeesItsOwnChanges() {
  return JSON.parse('{"a":1,"b":[2],"c":3}', function (key, value) {
    if (key === "a") Object.assign(this, { b: 4, c: { d: [5] } });
    return typeof value === "number" ? -value : value;
  });
}

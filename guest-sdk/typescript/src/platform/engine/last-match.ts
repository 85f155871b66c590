// `RegExp.$1` and its like, which QuickJS has not. `test`, `match` and `replace` call an `exec` that is not the engine's own.

const { exec } = RegExp.prototype;
let last = exec.call(/(?:)/, "")!;

Object.defineProperty(RegExp.prototype, "exec", {
  value(this: RegExp, text: string): RegExpExecArray | null {
    const match = exec.call(this, text);
    // A copy, because the caller may change the array.
    if (match) last = Object.assign(match.slice(), { index: match.index, input: match.input }) as RegExpExecArray;
    return match;
  },
});

function define(names: string[], get: () => string): void {
  for (const name of names) Object.defineProperty(RegExp, name, { get, configurable: true });
}

for (let group = 1; group <= 9; group++) define([`$${group}`], () => last[group] ?? "");
define(["input", "$_"], () => last.input);
define(["lastMatch", "$&"], () => last[0]);
define(["lastParen", "$+"], () => (last.length > 1 ? (last.at(-1) ?? "") : ""));
define(["leftContext", "$`"], () => last.input.slice(0, last.index));
define(["rightContext", "$'"], () => last.input.slice(last.index + last[0].length));

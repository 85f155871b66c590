// Gives classes their names back. esbuild renames one that refers to itself or shares its name with another, and errors are
// often named by `this.constructor.name`. Its own `keepNames` would add a call wherever a closure is made.

import { decode, encode, type SourceMapSegment } from "@jridgewell/sourcemap-codec";
import { type AnyNode, type Class, type Options, Parser } from "acorn";
import type { Plugin } from "esbuild";

/** `variable=class own`; either name may be missing. It begins with the keyword, which is quick to find. */
const CLASS = /class(?<=(?:(?<![\w$.])([\w$]+)=|[^\w$.]|^)class)(?: (?!extends\b)([\w$]+))?(?=\{| extends\b)/g;
const OPTIONS: Options = { ecmaVersion: "latest", checkPrivateFields: false, allowAwaitOutsideFunction: true, allowSuperOutsideMethod: true };

type ExpressionParser = new (options: Options, input: string) => { nextToken(): void; parseExprAtom(): AnyNode & Class };

interface Insertion {
  column: number;
  text: string;
}

export function classNames(): Plugin {
  return {
    name: "class-names",
    setup(build) {
      build.onEnd(({ outputFiles = [] }) => {
        const [script, mapFile] = [".js", ".js.map"].map((ending) => outputFiles.find(({ path }) => path.endsWith(ending)));
        if (!script || !mapFile) return;
        const map = JSON.parse(mapFile.text) as { names: string[]; mappings: string };
        const [code, segments] = [script.text, decode(map.mappings)];
        let end = 0;
        const lines = code.split("\n").map((line, number) => {
          const [rest, ofLine] = [code.slice(end), segments[number] ?? []];
          end += line.length + 1;
          return withInsertions(line, ofLine, renamed(line, rest, ofLine, map.names));
        });
        script.contents = Buffer.from(lines.join("\n"));
        mapFile.contents = Buffer.from(JSON.stringify({ ...map, mappings: encode(segments) }));
      });
    },
  };
}

/** Moves the segments too. */
function withInsertions(line: string, segments: SourceMapSegment[], insertions: Insertion[]): string {
  insertions.sort((a, b) => a.column - b.column);
  let [next, shift] = [0, 0];
  for (const segment of segments) {
    for (; next < insertions.length && insertions[next]!.column <= segment[0]; next++) shift += insertions[next]!.text.length;
    segment[0] += shift;
  }
  const parts = insertions.map(({ column, text }, at) => line.slice(insertions[at - 1]?.column ?? 0, column) + text);
  return parts.join("") + line.slice(insertions.at(-1)?.column ?? 0);
}

/** The source map has the original of each name that was changed. `rest` is the code from the beginning of the line on. */
function renamed(line: string, rest: string, segments: SourceMapSegment[], names: string[]): Insertion[] {
  let next = 0;
  /** Columns are asked for in their order. */
  const segmentAt = (column: number): SourceMapSegment | undefined => {
    while (next < segments.length && segments[next]![0] < column) next++;
    return segments[next]?.[0] === column ? segments[next] : undefined;
  };
  return [...line.matchAll(CLASS)].flatMap(({ 1: variable, 2: own, index }) => {
    const first = segmentAt(variable ? index - variable.length - 1 : index);
    // Only code is mapped, not what looks like it in a string.
    if (!first) return [];
    // `var Name = class _Name` is esbuild's form of a declaration. The source map does not list that inner name.
    const isInner = variable && own?.startsWith("_") && own.replace(/^_|\d+$/g, "") === variable.replace(/\d+$/, "");
    const named = own && !isInner ? segmentAt(index + "class ".length) : variable ? first : undefined;
    const original = names[named?.[4] ?? -1] ?? (isInner && variable);
    if (!original) return [];
    const parser = new (Parser as unknown as ExpressionParser)(OPTIONS, rest.slice(index));
    parser.nextToken();
    const { body } = parser.parseExprAtom();
    const column = index + body.start + 1;
    const hasName = body.body.some((member) => member.type !== "StaticBlock" && member.static && member.key.type === "Identifier" && member.key.name === "name");
    return hasName || column > line.length ? [] : [{ column, text: `static{Object.defineProperty(this,"name",{value:${JSON.stringify(original)}})}` }];
  });
}

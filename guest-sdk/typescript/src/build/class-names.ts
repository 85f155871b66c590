// Gives classes their names back. esbuild renames one that refers to itself or shares its name with another, and errors are
// often named by `this.constructor.name`. Its own `keepNames` would add a call wherever a closure is made.

import { decode, encode, type SourceMapSegment } from "@jridgewell/sourcemap-codec";
import { type AnyNode, type Class, type Options, Parser } from "acorn";
import type { Plugin } from "esbuild";

/** `variable=class own`; either name may be missing. */
const CLASS = /(?<![\w$.])(?:([\w$]+)=)?class(?: (?!extends\b)([\w$]+))?(?=\{| extends\b)/g;
const OPTIONS: Options = { ecmaVersion: "latest", checkPrivateFields: false, allowAwaitOutsideFunction: true, allowSuperOutsideMethod: true };

type ExpressionParser = new (options: Options, input: string) => { nextToken(): void; parseExprAtom(): AnyNode & Class };

export function classNames(): Plugin {
  return {
    name: "class-names",
    setup(build) {
      build.onEnd(({ outputFiles = [] }) => {
        const [script, mapFile] = [".js", ".js.map"].map((ending) => outputFiles.find(({ path }) => path.endsWith(ending)));
        if (!script || !mapFile) return;
        const map = JSON.parse(mapFile.text) as { names: string[]; mappings: string };
        const [lines, segments] = [script.text.split("\n"), decode(map.mappings)];
        const insertions = renamed(lines, segments, map.names);
        if (insertions.length === 0) return;
        for (const { line, column, text } of insertions.sort((a, b) => b.column - a.column)) {
          lines[line] = lines[line]!.slice(0, column) + text + lines[line]!.slice(column);
          for (const segment of segments[line]!) if (segment[0] >= column) segment[0] += text.length;
        }
        script.contents = Buffer.from(lines.join("\n"));
        mapFile.contents = Buffer.from(JSON.stringify({ ...map, mappings: encode(segments) }));
      });
    },
  };
}

/** The source map has the original of each name that was changed. */
function renamed(lines: string[], segments: SourceMapSegment[][], names: string[]): { line: number; column: number; text: string }[] {
  const code = lines.join("\n");
  let end = 0;
  return lines.flatMap((text, line) => {
    const begin = end;
    end += text.length + 1;
    const mapped = new Map(segments[line]?.map((segment) => [segment[0], segment]));
    const originalAt = (column: number): string | undefined => names[mapped.get(column)?.[4] ?? -1];
    return [...text.matchAll(CLASS)].flatMap(({ 1: variable, 2: own, index }) => {
      const start = variable ? index + variable.length + 1 : index;
      // `var Name = class _Name` is esbuild's form of a declaration. The source map does not list that inner name.
      const isInner = variable && own?.startsWith("_") && own.replace(/^_|\d+$/g, "") === variable.replace(/\d+$/, "");
      const original = isInner ? (originalAt(index) ?? variable) : own ? originalAt(start + "class ".length) : variable && originalAt(index);
      // Only code is mapped, not what looks like it in a string.
      if (!original || !mapped.has(index)) return [];
      const parser = new (Parser as unknown as ExpressionParser)(OPTIONS, code.slice(begin + start));
      parser.nextToken();
      const { body } = parser.parseExprAtom();
      const column = start + body.start + 1;
      const hasName = body.body.some((member) => member.type !== "StaticBlock" && member.static && member.key.type === "Identifier" && member.key.name === "name");
      return hasName || column > text.length ? [] : [{ line, column, text: `static{Object.defineProperty(this,"name",{value:${JSON.stringify(original)}})}` }];
    });
  });
}

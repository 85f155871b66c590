// Where the parts of a bundle come from.

import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { decode, type SourceMapMappings } from "@jridgewell/sourcemap-codec";
import type { AnyNode } from "acorn";
import type { Positions } from "../guest/stack.js";
import type { Project } from "./project.js";

const SDK = fileURLToPath(new URL("..", import.meta.url));
const PLATFORM = join(SDK, "platform", sep);

export const PLATFORM_OWNER = "@stead/sdk";

interface Source {
  /** Relative to the project. */
  name: string;
  /** Whether the user has written it. */
  isOwn: boolean;
  /** A package, or a file of the project. None for the SDK's core and for generated code, which need no platform. */
  owner: string | undefined;
}

/** Text that is added to the bundle, without a line break. */
export interface Insertion {
  offset: number;
  text: string;
}

/** Code from one file, or from one line of a file that the user has written. Lines count from 1; all other code has line 0. */
interface Run {
  offset: number;
  source: Source;
  line: number;
}

export class Sources {
  private readonly runs: Run[] = [];
  private readonly segments: SourceMapMappings;
  private readonly names: string[];
  private readonly lineOffsets = [0];

  constructor(project: Project, code: string, map: { sources: string[]; names: string[]; mappings: string }) {
    const sources = map.sources.map((source) => sourceAt(project, join(project.dir, "out", source)));
    for (const { index } of code.matchAll(/\n/g)) this.lineOffsets.push(index + 1);
    let last: Run | undefined;
    this.segments = decode(map.mappings);
    this.names = map.names;
    for (const [number, segments] of this.segments.entries()) {
      for (const segment of segments) {
        const offset = this.lineOffsets[number]! + segment[0];
        const source = sources[segment[1] ?? 0]!;
        const line = source.isOwn ? (segment[2] ?? 0) + 1 : 0;
        if (last?.source !== source || last.line !== line) this.runs.push((last = { offset, source, line }));
      }
    }
  }

  ownerOf(node: AnyNode): string | undefined {
    return this.runAt(node.start)?.source.owner;
  }

  fileOf(node: AnyNode): string | undefined {
    return this.runAt(node.start)?.source.name;
  }

  /** Differs if any part of a node gets another owner. */
  ownersWithin({ start, end }: AnyNode): string {
    let owners = "";
    for (let at = Math.max(0, lastUpTo(this.runs, start)); at < this.runs.length && this.runs[at]!.offset < end; at++) {
      const { offset, source } = this.runs[at]!;
      owners += `${Math.max(0, offset - start)} ${source.owner ?? ""}\0`;
    }
    return owners;
  }

  /** Undefined outside of the user's files. */
  placeOf(node: AnyNode): string | undefined {
    const run = this.runAt(node.start);
    return run?.line ? `${run.source.name}:${run.line}` : undefined;
  }

  /** Whether the user has written any part of a node. */
  hasOwnCode({ start, end }: AnyNode): boolean {
    for (let at = Math.max(0, lastUpTo(this.runs, start)); at < this.runs.length && this.runs[at]!.offset < end; at++) {
      if (this.runs[at]!.source.isOwn) return true;
    }
    return false;
  }

  originalNameOf(node: AnyNode): string | undefined {
    const line = lastWhere(this.lineOffsets, (offset) => offset <= node.start);
    const column = node.start - this.lineOffsets[line]!;
    const segments = this.segments[line] ?? [];
    for (let at = lastWhere(segments, (segment) => segment[0] <= column); segments[at]?.[0] === column; at--) {
      const name = segments[at]![4];
      if (name !== undefined) return this.names[name];
    }
    return undefined;
  }

  /** The lines of the user's own files in the bundle with these insertions. Lines count from 1, and the bundle begins in the second one. */
  positions(insertions: readonly Insertion[]): Positions {
    const files: string[] = [];
    const entries: [number, number, number, number][] = [];
    this.lineOffsets.forEach((begin, number) => {
      const end = this.lineOffsets[number + 1] ?? Infinity;
      for (let at = Math.max(0, lastUpTo(this.runs, begin)); at < this.runs.length && this.runs[at]!.offset < end; at++) {
        const { offset, source, line } = this.runs[at]!;
        const last = entries.at(-1);
        if (line === 0 && !(last?.[0] === number + 2 && last[3] > 0)) continue;
        if (line > 0 && !files.includes(source.name)) files.push(source.name);
        const added = insertions.slice(lastUpTo(insertions, begin - 1) + 1, lastUpTo(insertions, offset) + 1);
        const column = added.reduce((sum, { text }) => sum + text.length, Math.max(0, offset - begin));
        entries.push([number + 2, column, line > 0 ? files.indexOf(source.name) : 0, line]);
      }
    });
    return { files, entries };
  }

  private runAt(offset: number): Run | undefined {
    return this.runs[lastUpTo(this.runs, offset)];
  }
}

/** QuickJS counts columns in bytes of UTF-8. `lines` are those of the code, from line 2 on. */
export function inBytes({ files, entries }: Positions, lines: readonly string[]): Positions {
  const converted: Positions["entries"][number][] = [];
  let last = { at: 0, column: 0, bytes: 0 };
  for (const [at, column, file, line] of entries) {
    if (at !== last.at) last = { at, column: 0, bytes: 0 };
    last = { at, column, bytes: last.bytes + Buffer.byteLength(lines[at - 2]!.slice(last.column, column)) };
    converted.push([at, last.bytes, file, line]);
  }
  return { files, entries: converted };
}

/** The index of the last one that does not begin after the offset, or -1. */
function lastUpTo(sorted: readonly { offset: number }[], offset: number): number {
  return lastWhere(sorted, (item) => item.offset <= offset);
}

function lastWhere<T>(sorted: readonly T[], isEarly: (item: T) => boolean): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isEarly(sorted[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** The installed package that a file belongs to. */
export function packageAt(name: string): string | undefined {
  return /^(?:.*\/)?node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(name)?.[1];
}

function sourceAt(project: Project, path: string): Source {
  const name = relative(project.dir, path).split(sep).join("/");
  if (path.startsWith(PLATFORM)) return { name, isOwn: false, owner: PLATFORM_OWNER };
  if (path.startsWith(SDK) || name.startsWith(`${project.generated}/`) || /stead(-\w+)?:/.test(name)) return { name, isOwn: false, owner: undefined };
  const inPackage = packageAt(name);
  return { name, isOwn: !inPackage, owner: inPackage ? `the package ${inPackage}` : name };
}

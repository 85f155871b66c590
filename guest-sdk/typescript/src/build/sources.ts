// Where the parts of a bundle come from.

import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { decode, type SourceMapSegment } from "@jridgewell/sourcemap-codec";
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

export class Sources {
  private readonly sources: Source[];
  private readonly lines: SourceMapSegment[][];

  constructor(project: Project, map: { sources: string[]; mappings: string }) {
    this.sources = map.sources.map((source) => sourceAt(project, join(project.dir, "out", source)));
    this.lines = decode(map.mappings);
  }

  ownerOf({ loc }: AnyNode): string | undefined {
    const segments = this.lines[loc!.start.line - 1] ?? [];
    let [low, high] = [0, segments.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (segments[middle]![0] <= loc!.start.column) low = middle + 1;
      else high = middle;
    }
    return this.sources[segments[low - 1]?.[1] ?? -1]?.owner;
  }

  /** The lines of the user's own files. Lines count from 1, and the bundle begins in the second one. */
  positions(): Positions {
    const entries: [number, number, number, number][] = [];
    this.lines.forEach((segments, line) => {
      for (const [column, source = 0, sourceLine = 0] of segments) {
        const place: [number, number] = this.sources[source]!.isOwn ? [source, sourceLine + 1] : [0, 0];
        const last = entries.at(-1);
        if (last && last[0] === line + 2 && last[2] === place[0] && last[3] === place[1]) continue;
        entries.push([line + 2, column, ...place]);
      }
    });
    // Only the names that are used.
    const used = [...new Set(entries.filter((entry) => entry[3] > 0).map((entry) => entry[2]))];
    return {
      files: used.map((source) => this.sources[source]!.name),
      entries: entries.map(([line, column, source, sourceLine]) => [line, column, Math.max(0, used.indexOf(source)), sourceLine]),
    };
  }
}

function sourceAt(project: Project, path: string): Source {
  const name = relative(project.dir, path).split(sep).join("/");
  if (path.startsWith(PLATFORM)) return { name, isOwn: false, owner: PLATFORM_OWNER };
  if (path.startsWith(SDK) || name.startsWith(`${project.generated}/`) || /stead(-node)?:/.test(name)) return { name, isOwn: false, owner: undefined };
  const inPackage = /^(?:.*\/)?node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(name)?.[1];
  return { name, isOwn: !inPackage, owner: inPackage ? `the package ${inPackage}` : name };
}

// `node:path`, as on Linux.

import path from "path-browserify";
import { missingGroup } from "./missing.js";

type Path = typeof import("node:path");

export const posix: Path = Object.assign(path, {
  win32: missingGroup("path.win32"),
  toNamespacedPath: (name: string) => name,
  // The package is from before Node.js added a missing dot.
  format: ((plain) => (parts: Parameters<Path["format"]>[0]) => plain(parts?.ext && parts.ext[0] !== "." ? { ...parts, ext: `.${parts.ext}` } : parts))(path.format),
});
export const { basename, delimiter, dirname, extname, format, isAbsolute, join, normalize, parse, relative, resolve, sep, toNamespacedPath, win32 } = posix;
export default posix;

// A file of its own lets the bundler leave this out where `node:url` is imported only for `URL`.

import legacy from "unenv/node/url";

type Url = typeof import("node:url") & { Url: unknown; resolveObject: unknown };

export const { fileURLToPath, format, parse, pathToFileURL, resolve, resolveObject, Url, urlToHttpOptions } = legacy as unknown as Url;

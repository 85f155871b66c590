// No part of the platform can be imported quietly and throw later, unless the build has warned of it.

import { readdirSync, readFileSync } from "node:fs";
import { builtinModules, createRequire } from "node:module";
import { expect, test } from "vitest";
import { isAvailable } from "../dist/build/builtins.js";
import { buildOnce } from "./project.js";

const APP = "export default { fetch() {} };";

const USES: [missing: string, code: string][] = [
  ["os.hostname", 'export default async () => (await import("node:os")).hostname()'],
  ["os.homedir", 'export default () => import("os").then(({ homedir }) => homedir())'],
  ["os.tmpdir", 'import * as os from "os"; export default () => [os].map((system) => system.tmpdir())'],
  ["os.uptime", 'import * as os from "os"; export default () => os.default.uptime()'],
  ["os.loadavg", 'const wrap = (all) => ({ all }), os = wrap(require("os")); module.exports = () => os.all.loadavg()'],
  ["process.memoryUsage", "export default () => globalThis.process.memoryUsage()"],
  ["util.types.isProxy", 'import { types } from "util"; export default () => types.isProxy(1)'],
  ["stream.Duplex.toWeb", 'import { Duplex } from "stream"; export default () => Duplex.toWeb()'],
  ["zlib.createGzip().flush", 'import { createGzip } from "zlib"; export default () => createGzip().flush()'],
  ["module.createRequire", 'import all from "module"; export default () => all.createRequire()("a")'],
  [
    "cloudflare:workers.RpcTarget",
    'import { RpcTarget } from "cloudflare:workers"; export default () => new RpcTarget()',
  ],
  ["caches", "export default () => globalThis.caches.default"],
  ["node:fs", 'export { readFile as default } from "node:fs"'],
  ["node:net", 'export default () => import("node:net")'],
  ["HTMLRewriter", "const { HTMLRewriter: Rewriter } = globalThis; export default () => new Rewriter(1)"],
  [
    "option dictionary",
    'import { inflateSync } from "zlib"; export default (a, dictionary) => inflateSync(a, { dictionary })',
  ],
  ["option finishFlush", 'module.exports = (all) => { all.finishFlush = 2; return require("zlib").createGunzip(all) }'],
  ["option info", 'import zlib from "zlib"; export default (a) => zlib.gzipSync(a, { info: true })'],
  ["zlib.brotliCompress", 'import zlib from "zlib"; export default (name = "brotliCompress") => zlib[name]()'],
  ["path.win32", 'import { win32 } from "path"; export default () => win32.join()'],
  ["createHash() as a stream", 'import { createHash } from "crypto"; export default (a) => a.pipe(createHash("md5"))'],
  [
    "createHmac().on",
    'import all from "crypto"; export default () => { const mac = all.createHmac(); mac.on(); return mac }',
  ],
  ["createCipheriv().write", 'import { createCipheriv } from "crypto"; export default () => createCipheriv().write()'],
  [
    "tracingChannel().start.subscribe",
    'import all from "diagnostics_channel"; export default () => all.tracingChannel().start.subscribe()',
  ],
  ["tracing with", 'import { subscribe } from "diagnostics_channel"; export default () => subscribe("tracing:a:end")'],
  ["URL.createObjectURL", "export default (blob) => URL.createObjectURL(blob)"],
  ["WebAssembly.compile", "export default (bytes) => WebAssembly.compile(bytes)"],
  // Other packages pass these modules on.
  ["os.freemem", "export default (system) => system.freemem()"],
  ["os.userInfo", "export default ({ userInfo }) => userInfo()"],
  ["process.cpuUsage", "export default (running) => running.cpuUsage()"],
];

const INNOCENT = [
  "export default (lock = { release() {} }) => lock.release()",
  "export default () => globalThis.FixedLengthStream && globalThis.FixedLengthStream.name !== undefined",
  'import os from "os"; export default (url) => url.hostname + os.EOL',
  'import { gzipSync } from "zlib"; export default () => ({ info: gzipSync("a", { level: 1 }) })',
  'export default (mac) => mac.on(typeof WebSocketPair, { dictionary: "en" })',
];

test("a stand-in gets a warning however code reaches it", () => {
  const codes = [...USES.map(([, code]) => code), ...INNOCENT];
  const { stderr } = buildOnce({
    "package.json": "{}",
    ...Object.fromEntries(codes.map((code, at) => [`node_modules/p${at}/index.js`, code])),
    "src/index.js": codes.map((_, at) => `import p${at} from "p${at}"; globalThis.p${at} = p${at};`).join("") + APP,
  });
  const warnings = codes.map((_, at) => stderr.match(new RegExp(`\\bp${at}\\b.*`, "g"))?.join() ?? "");
  expect(warnings).toEqual([...USES.map(([missing]) => expect.stringContaining(missing)), ...INNOCENT.map(() => "")]);
});

test("each stand-in among the exports of Node.js and their members gets a warning", () => {
  // Only a function without a name is tried, so that none does any work.
  const attempt = `globalThis.attempt = (file, value) => {
    if (typeof value !== "function" || value.name !== "" || !value.prototype) return;
    try { value(); } catch (error) { if (error.code === "ERR_NOT_AVAILABLE") console.log("stand-in", file); }
  };`;
  const files: Record<string, string> = { "src/attempt.js": attempt };
  function addUse(name: string, ...keys: string[]): void {
    const file = `src/${name}.${keys.join(".")}-${Object.keys(files).length}.js`;
    files[file] = `import all from "node:${name}"; attempt("${file}", all.${keys.join("?.")});`;
  }
  const keysOf = (value: unknown): string[] => Object.keys(value ?? {}).filter((key) => /^[a-z]\w*$/i.test(key));
  for (const name of builtinModules.filter(isAvailable)) {
    const real = createRequire(import.meta.url)(`node:${name}`);
    for (const key of keysOf(real)) {
      addUse(name, key);
      const { value } = Object.getOwnPropertyDescriptor(real, key)!;
      for (const member of keysOf(value).filter((member) => typeof value[member] === "function")) {
        addUse(name, key, member);
      }
    }
  }
  const imports = Object.keys(files).map((file) => `import "../${file}";`);
  const { stderr } = buildOnce({ ...files, "src/index.js": imports.join("") + APP });
  const standIns = stderr.match(/(?<=^stand-in ).*/gm)!;
  expect(standIns.length).toBeGreaterThan(100);
  expect(standIns.filter((file) => !stderr.includes(`${file} refers to`))).toEqual([]);
});

test("a stand-in that no export shows has a use in this file", () => {
  const platform = new URL("../src/platform/", import.meta.url);
  const counts: Record<string, number> = {};
  for (const file of readdirSync(platform, { recursive: true, encoding: "utf8" }).filter((file) =>
    file.endsWith(".ts"),
  )) {
    const found = readFileSync(new URL(file, platform), "utf8").match(
      /(?<!__PURE__ \*\/ )\bmissing(Group)?\(["`]|\(\): never \{/g,
    );
    if (found) counts[file] = found.length;
  }
  // For a new one, extend `src/build/stand-ins.ts` and `USES`.
  expect(counts).toEqual({
    "crypto/node-ciphers.ts": 2,
    "crypto/node-values.ts": 3,
    "node/diagnostics_channel.ts": 1,
    "node/missing.ts": 1,
    "node/module.ts": 2,
    "node/path.ts": 1,
    "node/process.ts": 1,
    "node/stream.ts": 1,
    "node/zlib-buffers.ts": 1,
    "node/zlib.ts": 1,
    "wasm/module.ts": 1,
    "web/url.ts": 1,
  });
});

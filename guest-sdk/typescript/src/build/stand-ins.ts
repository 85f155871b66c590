// The parts of `../platform` that throw when they are used, beyond the exports that `missing` makes.

const under = (holders: string[], keys: string[]): string[] =>
  holders.flatMap((holder) => keys.map((key) => `${holder}.${key}`));

const ZLIB_KINDS = ["Gzip", "Gunzip", "Deflate", "Inflate", "DeflateRaw", "InflateRaw", "Unzip"];
const ZLIB_STREAMS = ZLIB_KINDS.map((kind) => `zlib.create${kind}()`);
const ZLIB_FUNCTIONS = ZLIB_KINDS.map((kind) => `zlib.${kind[0]!.toLowerCase()}${kind.slice(1)}`);
const TRACING = ["diagnostics_channel.tracingChannel()"];
const CIPHERS = ["crypto.createCipheriv()", "crypto.createDecipheriv()"];

/** These are streams in Node.js, but not in a function. */
export const NO_STREAMS = [
  ...CIPHERS,
  ...under(["crypto"], ["createHash()", "createHmac()", "createSign()", "createVerify()"]),
];

export const ZLIB_OPTIONS = ["dictionary", "finishFlush", "info"];

/** Hardly any other object has methods of these names. */
export const ONLY_OF_PROCESS = under(["process"], ["chdir", "cpuUsage", "memoryUsage", "resourceUsage", "umask"]);

/** The stand-ins that are properties and no exports. */
export const MEMBERS = [
  ...ONLY_OF_PROCESS,
  ...under(["process"], ["abort", "kill", "uptime"]),
  ...under(["stream.Duplex"], ["fromWeb", "toWeb"]),
  ...under([...TRACING, ...under(TRACING, ["start", "end", "asyncStart", "asyncEnd", "error"])], ["subscribe"]),
  ...under(ZLIB_STREAMS, ["flush"]),
  ...under(NO_STREAMS, ["on", "once", "pipe"]),
  ...under(CIPHERS, ["write", "end"]),
  "path.posix.win32",
  "URL.createObjectURL",
  "WebAssembly.compile",
];

/** Properties that are a module again. */
export const ALIASES = new Map([
  ["assert.ok", "assert"],
  ["assert.strict", "assert_strict"],
  ["assert_strict.ok", "assert"],
  ["assert_strict.strict", "assert_strict"],
  ["events.EventEmitter", "events"],
  ["path.posix", "path"],
  ["path_posix.posix", "path"],
  ["stream.Stream", "stream"],
  ["sys.types", "util.types"],
]);

/** The globals that have such a property. */
export const GLOBAL_HOLDER = /^(process|URL|WebAssembly)\d*$/;

/** By the name of the platform's variable. */
export const ABSENT_EXPORTS = new Map([
  ["createRequire", "module.createRequire"],
  ["win32", "path.win32"],
]);

/** By the name of the platform's variable, the exports that lead to a stand-in. */
export const HOLDERS = new Map([["util_types_default", "util.types"]]);
for (const path of [
  ...MEMBERS,
  ...under(
    ZLIB_FUNCTIONS.flatMap((name) => [name, `${name}Sync`]),
    ZLIB_OPTIONS,
  ),
]) {
  const [module, name, key] = path.replace("()", "").split(".");
  if (key) HOLDERS.set(name!, `${module}.${name}`);
}

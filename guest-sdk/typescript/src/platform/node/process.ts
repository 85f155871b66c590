// `process` and `node:process`

import { engine } from "../../guest/engine.js";
import { masked } from "../../guest/masks.js";
import { Buffer } from "./buffer-class.js";
import { EventEmitter } from "./emitter.js";
import { missing } from "./missing.js";
import { nextTick } from "./ticks.js";

const NS_PER_S = 1_000_000_000n;

function output(fd: number, print: (text: string) => void): object {
  const write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
    print(masked(typeof chunk === "string" ? chunk : Buffer.from(chunk).toString()));
    const done = rest.at(-1);
    if (typeof done === "function") nextTick(done as () => void);
    return true;
  };
  return Object.assign(new EventEmitter(), { fd, writable: true, write });
}

/** The engine has one clock. To name `performance` would bring its events into every module that tests for `process`. */
const nanoseconds = (): bigint => BigInt(Date.now()) * 1_000_000n;

function elapsed([seconds, rest]: readonly [number, number] = [0, 0]): [number, number] {
  const time = nanoseconds() - BigInt(seconds) * NS_PER_S - BigInt(rest);
  return [Number(time / NS_PER_S), Number(time % NS_PER_S)];
}

/** The build knows this name, and warns if the project's own code reads anything else. */
const processEnv: Record<string, string | undefined> = { NODE_ENV: "production" };
/** Packages compare it to find out what the language and the modules can do. */
export const version = "v22.0.0";
/** Without `node`: packages that find it there go on to use files and sockets. */
export const versions = {};
export const release = { name: "stead" };
export const title = "stead";
export const platform = "wasi";
export const arch = "wasm32";
export const pid = 1;
export const argv: string[] = [];
export const execArgv: string[] = [];
export const features = {};
export const stdout = /* @__PURE__ */ (() => output(1, engine.print))();
export const stderr = /* @__PURE__ */ (() => output(2, engine.printError))();
export const hrtime = /* @__PURE__ */ Object.assign(elapsed, { bigint: nanoseconds });
export const cwd = (): string => "/";
export const exit = /* @__PURE__ */ missing("process.exit", "return, or throw a Rejection");
export { nextTick, processEnv as env };

export function emitWarning(warning: string | Error, type?: string | { type?: string }): void {
  const name = (typeof type === "object" ? type?.type : type) ?? "Warning";
  engine.printError(`${typeof warning === "string" ? `${name}: ${warning}` : String(warning)}\n`);
}

function whole(): object {
  const absent = "abort chdir cpuUsage kill memoryUsage resourceUsage umask uptime".split(" ").map((name) => [name, missing(`process.${name}`)]);
  const facts = { env: processEnv, version, versions, release, title, platform, arch, pid, argv, execArgv, features };
  return Object.assign(new EventEmitter(), Object.fromEntries(absent), facts, { stdout, stderr, hrtime, cwd, exit, nextTick, emitWarning });
}

export const process = /* @__PURE__ */ whole();
export default process;

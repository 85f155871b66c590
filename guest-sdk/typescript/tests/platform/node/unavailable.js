import { exec } from "child_process";
import fs, { readFileSync } from "node:fs";
import https from "node:https";
import { createRequire } from "node:module";
import { Socket } from "node:net";
import { env } from "node:process";
import { parseArgs } from "node:util";
import zlib from "node:zlib";
import { hostname } from "./unavailable.cjs";

// Packages do such things while they are loaded.
class Connection extends Socket {}
const [agent, require] = [new https.Agent({ keepAlive: true }), createRequire(import.meta.url)];

const USES = {
  "fs.readFileSync": () => readFileSync("a", fs.constants.O_RDONLY),
  "fs.promises.readFile": () => fs.promises.readFile("a"),
  "child_process.exec": () => exec("true"),
  "https.get": () => https.get({ agent }),
  "net.Socket": () => new Connection(),
  "os.hostname": hostname,
  "zlib.brotliCompressSync": () => zlib.brotliCompressSync("a"),
  "util.parseArgs": () => parseArgs(),
  "process.exit": () => process.exit(),
  'require("a") of createRequire': () => require("a"),
};

export const use = (name) => USES[name]();
export const brotli = () => new DecompressionStream("brotli");
export const webAssembly = () => WebAssembly.validate(new Uint8Array());
export const environment = () => [process.env.NODE_ENV, process.env.PAYMENT_URL, env.HOME];
export const computedImport = (name) => import(name);

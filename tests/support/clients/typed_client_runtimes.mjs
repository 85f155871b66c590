// Where the tests of typed_client.mjs run the client: in this process, or in a page. Both give functions the same `t`.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const SDK = fileURLToPath(new URL('../../../guest-sdk/typescript', import.meta.url));

const TOOLS = `
import * as client from "@stead/sdk/client";
import * as show from "./src/gen/tickets/show.js";
import * as review from "./src/gen/tickets/review.js";
import * as listing from "./src/gen/tickets/listing.js";
import * as action from "./src/gen/stead/tck/v1/action.js";

export function tools() {
  const t = { ...client, ...show, ...review, ...listing, ...action, clients: [], seen: {} };
  t.open = (options) => t.clients[t.clients.push((t.client = t.createClient(options))) - 1];
  t.outcome = (promise) => promise.then((value) => value, (error) => t.Code[error.code] ?? String(error));
  // Keeps in t.seen[name] what a subscription has said.
  t.follow = (name, call) => {
    const seen = (t.seen[name] = { interruptions: 0 });
    const run = async () => {
      for await (const last of t.client.watch(call, { onInterrupted: () => seen.interruptions++ })) seen.last = last;
      return "ended";
    };
    t.outcome(run()).then((end) => (seen.end = end));
  };
  return t;
}`;

const PAGE = `
import * as React from "react";
import { createRoot } from "react-dom/client";
import { useLive } from "@stead/sdk/react";
import { tools } from "./tools.js";

Object.assign(globalThis, { all: [], tools: () => Object.assign(tools(), { React, createRoot, useLive }) });`;

/** Generates the types from what the host serves, as the manual says for functions in other languages. */
export async function project(host) {
  const dir = join(host.dir, 'web');
  mkdirSync(join(dir, 'src'), { recursive: true });
  symlinkSync(join(SDK, 'node_modules'), join(dir, 'node_modules'));
  const files = { 'package.json': '{"type": "module"}', 'src/index.js': '', 'tools.js': TOOLS, 'page.js': PAGE };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  await host.stead('services', '--proto', 'web/proto');
  await host.stead('generate', 'web');
  return dir;
}

const closeClients = (t) => t.clients.forEach((client) => client.close());

export async function node(dir) {
  const { tools } = await import(pathToFileURL(join(dir, 'tools.js')));
  return async () => {
    const t = tools();
    return { run: async (code, given) => code(t, given), close: () => closeClients(t) };
  };
}

export async function chromium(dir, executablePath, clients) {
  const require = createRequire(join(clients, 'package.json'));
  const { outputFiles } = await require('esbuild').build({ entryPoints: ['./page.js'], absWorkingDir: dir, bundle: true, write: false });
  const browser = await require('playwright-core').chromium.launch({ executablePath, args: ['--ignore-certificate-errors'] });
  const errors = [];
  const load = async (origin) => {
    const page = await browser.newPage();
    page.on('pageerror', (error) => errors.push(error));
    await page.goto(`${origin}/nothing`);
    await page.evaluate(outputFiles[0].text);
    return page;
  };
  // Tests share the page of an origin, because it takes long to open.
  const pages = new Map();
  const open = async (origin) => {
    if (!pages.has(origin)) pages.set(origin, load(origin));
    const page = await pages.get(origin);
    const t = `all[${await page.evaluate('all.push(tools()) - 1')}]`;
    const run = (code, given) => page.evaluate(`(${code})(${t}, ${JSON.stringify(given)})`);
    const close = async () => {
      await run(closeClients);
      if (errors.length > 0) throw errors.pop();
    };
    return { run, close };
  };
  return { open, close: () => browser.close() };
}

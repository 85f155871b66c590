// Follows the recipes of docs/build/frameworks.md, each with the entity of the example `counter`.

import { execFile } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { expect, onTestFinished, test, vi } from "vitest";
import { steadBinary } from "../../dist/testing/host-process.js";
import { startHost, type TestHost } from "../../dist/testing/index.js";

const HERE = fileURLToPath(new URL(".", import.meta.url));
const SDK = join(HERE, "../..");
const COUNTER = join(SDK, "../../examples/typescript/counter/");

vi.setConfig({ testTimeout: 600_000 });

function projectOf(recipe: string): string {
  const dir = mkdtempSync(join(tmpdir(), "stead-framework-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  cpSync(join(HERE, recipe), dir, { recursive: true });
  cpSync(join(COUNTER, "proto/counter.proto"), join(dir, "proto/counter.proto"));
  cpSync(join(COUNTER, "src/index.ts"), join(dir, "server/counter.ts"));
  const { dependencies } = JSON.parse(readFileSync(join(HERE, "package.json"), "utf8"));
  const entry = ["server/index.js", "server/index.ts"].find((file) => existsSync(join(dir, file)));
  const manifest = {
    name: "site",
    type: "module",
    dependencies: { ...dependencies, "@stead/sdk": "*" },
    stead: { entry, conditions: ["?workerd"] },
  };
  writeFileSync(join(dir, "package.json"), JSON.stringify(manifest));
  mkdirSync(join(dir, "node_modules/@stead"), { recursive: true });
  symlinkSync(SDK, join(dir, "node_modules/@stead/sdk"));
  symlinkSync(join(SDK, "node_modules/typescript"), join(dir, "node_modules/typescript"));
  for (const name of readdirSync(join(HERE, "node_modules"))) {
    const link = join(dir, "node_modules", name);
    if (!existsSync(link)) symlinkSync(join(HERE, "node_modules", name), link);
  }
  return dir;
}

async function served(recipe: string, secrets: Record<string, string> = {}): Promise<TestHost> {
  const dir = projectOf(recipe);
  if (existsSync(join(dir, "vite.config.js"))) {
    const run = promisify(execFile);
    await run(steadBinary(), ["generate"], { cwd: dir });
    // Without Vitest's variables, which would make this a build for tests.
    const env = {
      PATH: process.env["PATH"],
      NODE_OPTIONS: `--require ${JSON.stringify(join(HERE, "older-node.cjs"))}`,
    };
    await run("node_modules/.bin/vite", ["build"], { cwd: dir, env });
  }
  return startHost({ dir, secrets });
}

test.each([
  ["sveltekit", "/", { "/about": "About us" }],
  ["react-router", "/?index", {}],
])("%s renders an entity, takes a form and serves its files", async (recipe, action, prerendered) => {
  const host = await served(recipe);
  const textAt = async (path: string): Promise<string> => (await host.fetch(path)).text();
  const page = await textAt("/");
  expect(page).toContain("Visit 1<");
  const headers = { origin: host.url, accept: "text/html" };
  const posted = await host.fetch(action, { method: "POST", headers, body: new URLSearchParams({ amount: "10" }) });
  expect([posted.status, posted.headers.get("location")]).toEqual([303, "/"]);
  expect(await textAt("/")).toContain("Visit 12<");
  const script = await host.fetch(/\/(_app|assets)\/[^"]+\.js/.exec(page)![0]);
  expect(script.headers.get("cache-control")).toContain("immutable");
  expect((await host.fetch("/nowhere")).status).toBe(404);
  for (const [path, text] of Object.entries(prerendered)) expect(await textAt(path)).toContain(text);
});

test("the official client of MCP calls a tool that calls an entity", async () => {
  const host = await served("mcp");
  const client = new Client({ name: "test", version: "1" });
  await client.connect(new StreamableHTTPClientTransport(new URL("/mcp", host.url)));
  onTestFinished(() => client.close());
  expect((await client.listTools()).tools).toMatchObject([{ name: "add" }]);
  const add = (amount: number) => client.callTool({ name: "add", arguments: { id: "a", amount } });
  expect(await add(2)).toMatchObject({ content: [{ text: "2" }] });
  expect(await add(3)).toMatchObject({ content: [{ text: "5" }] });
  expect(await add(2_000_000)).toMatchObject({ isError: true, content: [{ text: "too many" }] });
});

test("Better Auth signs a user up and in", async () => {
  const host = await served("better-auth", { AUTH_KEY: "0f7c1e9ab45d48d2936be0c5a871f3d6-only-for-tests" });
  const post = (path: string, password: string): Promise<Response> =>
    host.fetch(`/api/auth/${path}/email`, {
      method: "POST",
      headers: { "content-type": "application/json", origin: host.url },
      body: JSON.stringify({ name: "Ada", email: "ada@example.com", password }),
    });
  expect((await post("sign-up", "a long password")).status).toBe(200);
  expect((await post("sign-in", "another password")).status).toBe(401);
  const login = await post("sign-in", "a long password");
  const cookie = login.headers.getSetCookie()[0]!.split(";")[0]!;
  const session = await host.fetch("/api/auth/get-session", { headers: { cookie } });
  expect(await session.json()).toMatchObject({ user: { name: "Ada" } });
});

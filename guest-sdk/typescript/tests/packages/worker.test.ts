// An app for Cloudflare Workers on a host, with Hono from the packages of this folder.

import { AsyncLocalStorage } from "node:async_hooks";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { http } from "@stead/sdk/http";
import { httpScenario, startHost, type TestHost } from "@stead/sdk/testing";
import { beforeAll, expect, test } from "vitest";
import { buildOnce } from "../project.js";

const KEY = 'a "long"\nkey';
const store = createServer();
let host: TestHost;

beforeAll(async () => {
  await once(store.listen(0, "127.0.0.1"), "listening");
  const origin = `http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  const source = `import { http } from "@stead/sdk/http";
import app from ${JSON.stringify(fileURLToPath(new URL("./worker.js", import.meta.url)))};
export default [
  http(app, { bodyMaxBytes: 1e9, deadlineMs: 20_000 }),
  http({ fetch: ({ body }, env) => fetch(env.STORE, { method: "PUT", body }) }, { prefix: "/small", name: "test.Small", bodyMaxBytes: 1e9, memoryMaxMib: 16 }),
];`;
  const { component, stderr } = buildOnce({ "src/index.js": source, descriptors: "" });
  expect(stderr).toBe("");
  const dir = mkdtempSync(join(tmpdir(), "stead-worker-"));
  const module = join(dir, "worker.wasm");
  writeFileSync(module, component);
  const grants = { allow: [origin], secrets: { KEY }, settings: { STORE: origin, GREETING: "hello", timeout: "5" } };
  host = await startHost({ module, ...grants }).finally(() => rmSync(dir, { recursive: true }));
  return async () => {
    await host.close();
    store.close().closeAllConnections();
  };
}, 300_000);

const json = async (path: string): Promise<unknown> => (await host.fetch(path)).json();
const digest = (bytes: Uint8Array): string => createHash("sha1").update(bytes).digest("hex");

/** A client's request, and the one that it causes at the store. Without `body`, the test writes it in chunks. */
function put(path: string, body?: Uint8Array | string) {
  const client = request(host.url + path, { method: "PUT", agent: false, headers: { "keep-alive": "timeout=5" } });
  const response = new Promise<IncomingMessage>((resolve) => client.on("response", resolve).on("error", () => {}));
  if (body !== undefined) client.end(body);
  return { client, response, arrival: once(store, "request") as Promise<[IncomingMessage, ServerResponse]> };
}

async function stored(path: string, body: Uint8Array | string): Promise<[length: string | undefined, body: Buffer]> {
  const { response, arrival } = put(path, body);
  const [incoming, outgoing] = await arrival;
  const bytes = await buffer(incoming);
  outgoing.end("stored");
  expect(await text(await response)).toBe("stored");
  return [incoming.headers["content-length"], bytes];
}

test("every kind of env has the settings and secrets, and the log names what is undefined there or in a copy", async () => {
  expect(await json("/env/GREETING")).toEqual(Array(6).fill("hello"));
  expect(await json("/env/KEY")).toEqual([KEY, KEY, KEY, null, null, KEY]);
  await expect.poll(() => host.log()).toContain("write { ...env, KEY: env.KEY }");
  expect(await json("/env/OTHER")).toEqual(Array(6).fill(null));
  await expect.poll(async () => (await host.log()).match(/env\.\w+ is undefined/g)).toEqual(["env.OTHER is undefined"]);
});

test("a setting that a member of the context hides gets a warning", async () => {
  await json("/env/timeout");
  await expect.poll(() => host.log(), { timeout: 30_000 }).toContain('use env.setting("timeout")');
});

test("neither the log, JSON nor a loop shows the secrets of env", async () => {
  const shown = JSON.stringify(await json("/shown"));
  await expect.poll(() => host.log(), { timeout: 30_000 }).toContain("after /shown");
  expect(shown).toContain("hello");
  expect(shown).toContain("kept");
  expect(await host.log()).toContain("[secret KEY]");
  expect(shown + (await host.log())).not.toContain("long");
});

test("a declared secret without a value does not open a guard", async () => {
  const guarded = http(
    { fetch: (_, env) => Response.json(env["ADMIN_KEY"] === undefined) },
    { needs: { secrets: ["ADMIN_KEY"] } },
  );
  expect(await (await httpScenario(guarded).fetch("/")).text()).toContain("there is no secret ADMIN_KEY");
  expect(await (await httpScenario(guarded).withSecret("ADMIN_KEY", "key").fetch("/")).json()).toBe(false);
});

test("a store reaches the streams of its response, and no later request", async () => {
  for (const name of ["ada", "bob"])
    expect(await (await host.fetch(`/stream/${name}`)).text()).toBe(`${name}-${name} `.repeat(3));
  expect(await json("/kept")).toEqual([true, "first"]);
  // Another instance may get a request.
  await expect.poll(() => json("/kept")).toEqual([false, null]);
});

test("a scenario's timers keep a store, and its stubs get a large stream whole", async () => {
  const storage = new AsyncLocalStorage<number>();
  async function upload(): Promise<Response> {
    const bytes = await new Promise<number>((resolve) => setTimeout(() => resolve(storage.getStore()!), 5));
    return fetch("https://store.test", { method: "PUT", body: new Blob([new Uint8Array(bytes)]).stream() });
  }
  const scenario = httpScenario({ fetch: () => storage.run(1e6, upload) }).fetching((_, { body }) => ({
    body: `${body.length}`,
  }));
  expect(await (await scenario.fetch("/")).json()).toBe(1e6);
});

test("an upload keeps its length, and may be larger than the handler's memory", async () => {
  const file = randomBytes(20_000_000);
  for (const path of ["/small", "/pass/request"]) {
    const [length, bytes] = await stored(path, file);
    expect([length, digest(bytes)]).toEqual(["20000000", digest(file)]);
  }
  expect((await stored("/pass/bytes", ""))[0]).toBe("17000000");
});

test("a copied content-length gives way to the true one", async () => {
  expect((await stored("/pass/changed", "tea")).join()).toBe("4,tea!");
  expect((await stored("/pass/doubled", Buffer.alloc(1e6)))[0]).toBe("2000000");
  const [length, bytes] = await stored("/pass/doubled", Buffer.alloc(1e7));
  expect([length, bytes.length]).toEqual([undefined, 2e7]);
});

test("a slow stream with half duplex gets its length", async () => {
  const { client, response, arrival } = put("/pass/half");
  client.write("one");
  await expect.poll(() => host.log(), { timeout: 15_000 }).toContain("fetch holds back");
  client.end("two");
  const [incoming, outgoing] = await arrival;
  expect([incoming.headers["content-length"], await text(incoming)]).toEqual(["6", "onetwo"]);
  outgoing.end();
  await text(await response);
});

test("both bodies flow at once", async () => {
  const { client, response, arrival } = put("/pass/full");
  client.write("one");
  const [incoming, outgoing] = await arrival;
  incoming.pipe(outgoing);
  const echo = (await response).setEncoding("utf8")[Symbol.asyncIterator]();
  expect((await echo.next()).value).toBe("one");
  client.end("two");
  expect(await text(echo)).toBe("two");
});

test("a server that accepts early still gets the whole body, and one that refuses early is heard", async () => {
  const accepted = put("/pass/body", Buffer.alloc(2e7));
  const [incoming, outgoing] = await accepted.arrival;
  const bytes = buffer(incoming);
  outgoing.writeHead(204).flushHeaders();
  expect([(await accepted.response).statusCode, (await bytes).length]).toEqual([204, 2e7]);

  const refused = put("/pass/body");
  refused.client.write("one");
  (await refused.arrival)[1].writeHead(403).end("no");
  expect(await text(await refused.response)).toBe("no");
  refused.client.destroy();
});

test("a body that fails, or whose client leaves, does not look complete", async () => {
  const failed = put("/pass/failing", Buffer.alloc(2e7));
  await expect(buffer((await failed.arrival)[0])).rejects.toThrow("aborted");
  expect(await text(await failed.response)).toBe("wrong checksum");

  const left = put("/pass/body");
  left.client.write("one");
  const [incoming] = await left.arrival;
  left.client.destroy();
  await expect(buffer(incoming)).rejects.toThrow("aborted");
});

test("a relayed body that is cut does not look complete, although Hono swallows its error", async () => {
  async function afterCut(way: string, headers: Record<string, string> = {}): Promise<string> {
    const { response, arrival } = put(`/relay/${way}`, "");
    const [, outgoing] = await arrival;
    outgoing.writeHead(200, headers).write("one");
    const pieces = (await response)[Symbol.asyncIterator]();
    await pieces.next();
    outgoing.destroy();
    return text(pieces);
  }
  await expect(afterCut("plain")).rejects.toThrow("aborted");
  await expect(afterCut("doubled", { "content-length": "100" })).rejects.toThrow("aborted");
  expect(await afterCut("told")).toBe("sorry");
  await expect.poll(() => host.log(), { timeout: 30_000 }).toContain("after 3 bytes, but the response has ended");
});

test("what workerd accepts beyond the standard has the same result", async () => {
  const response = await host.fetch("/lenient");
  expect(await response.json()).toEqual(['27" a\\b: text', "bare: text", null, null, ["a=€"], "ab"]);
  expect(Buffer.from(response.headers.get("x-price")!, "latin1").toString()).toBe("5 €");
});

test("image codecs find ImageData", async () => {
  expect(await json("/image")).toEqual([24, 3]);
});

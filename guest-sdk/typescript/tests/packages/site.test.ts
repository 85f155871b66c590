// HTTP handlers on a host and in a scenario.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { Call } from "@stead/sdk";
import { http, type HttpContext } from "@stead/sdk/http";
import { httpScenario, startHost, type TestHost } from "@stead/sdk/testing";
import { sign } from "hono/jwt";
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { buildOnce } from "../project.js";
import app from "./site.js";

const other = createServer();
let host: TestHost;
let origin: string;

beforeAll(async () => {
  await once(other.listen(0, "127.0.0.1"), "listening");
  origin = `http://127.0.0.1:${(other.address() as AddressInfo).port}`;
  const site = JSON.stringify(fileURLToPath(new URL("./site.ts", import.meta.url)));
  const { component, stderr } = buildOnce({ "src/index.js": `export { default } from ${site};`, descriptors: "" });
  expect(stderr).toBe("");
  const dir = mkdtempSync(join(tmpdir(), "stead-site-"));
  writeFileSync(join(dir, "site.wasm"), component);
  host = await startHost({ module: join(dir, "site.wasm"), allow: [origin], secrets: { COOKIE_KEY: "key" } }).finally(() => rmSync(dir, { recursive: true }));
  return async () => {
    await host.close();
    other.close();
  };
}, 300_000);

const note = new Call("test.Notes", "Add", new Uint8Array(), undefined as never);
const nextRequest = async (): Promise<ServerResponse> => (await once(other, "request"))[1];
const logged = (text: string) => expect.poll(() => host.log(), { timeout: 60_000 }).toContain(text);

describe.each([
  ["on a host", () => host],
  ["in a scenario", () => httpScenario(app).withSecret("COOKIE_KEY", "key")],
])("%s", (_, site) => {
  test("a route has its parameters and the client's address", async () => {
    expect(await (await site().fetch("/hello/J%C3%BC?utm_source=mail")).json()).toEqual({ hello: "Jü", from: "127.0.0.1" });
    expect(await (await site().fetch("/hello/ada", { method: "HEAD" })).text()).toBe("");
    expect((await site().fetch("/nothing")).status).toBe(404);
  });

  test("a form signs in with a cookie", async () => {
    const { status, headers } = await site().fetch("/login", { method: "POST", body: new URLSearchParams({ name: "ada", password: "tea" }) });
    expect([status, headers.get("location")]).toEqual([303, "/me"]);
    const cookie = headers.get("set-cookie")!.split(";")[0]!;
    expect(await (await site().fetch("/me", { headers: { cookie } })).text()).toBe("Hello, ada");
    expect((await site().fetch("/me", { headers: { cookie: cookie.replace("ada", "bob") } })).status).toBe(302);
  });

  test.each(["plain", "\xe9", "\xc3\xa9"])("the header %j keeps its bytes, and cookies keep their lines", async (name) => {
    const { headers } = await site().fetch("/headers", { headers: { "x-name": name } });
    expect([headers.get("x-name"), headers.getSetCookie()]).toEqual([name, ["a=1", "b=2"]]);
    const text = await site().fetch("/name", { headers: { "x-name": name } });
    expect([text.headers.get("x-name"), await text.text()]).toEqual([name, "é€"]);
  });

  test("a file that is larger than a message passes both ways", async () => {
    const [file, body] = [randomBytes(5_000_000), new FormData()];
    body.set("file", new File([file], "noise"));
    const response = await site().fetch("/upload", { method: "POST", body });
    expect([response.status, file.equals(new Uint8Array(await response.arrayBuffer()))]).toEqual([201, true]);
  });

  test("a rejection has its status, or breaks a response off", async () => {
    const response = await site().fetch("/rejected");
    expect([response.status, await response.json()]).toEqual([404, { code: "not_found", message: "no kettle" }]);
    await expect(site().fetch("/export").then((broken) => broken.text())).rejects.toThrow();
  });
});

test("a response that middleware has copied still leaves whole", async () => {
  const response = await host.fetch("/claims", { headers: { origin: "https://app.test", authorization: `Bearer ${await sign({ sub: "ada" }, "key")}` } });
  expect(await response.json()).toEqual({ sub: "ada" });
  expect(Object.fromEntries(response.headers)).toMatchObject({ "content-length": "13", "access-control-allow-origin": "https://app.test" });
});

test("a piece of the response leaves before the request has ended", async () => {
  const sent = request(`${host.url}/echo`, { method: "POST" });
  sent.write("one");
  const pieces = (await once(sent, "response"))[0].setEncoding("utf8")[Symbol.asyncIterator]();
  expect((await pieces.next()).value).toBe("one");
  sent.end("two");
  expect([(await pieces.next()).value, (await pieces.next()).done]).toEqual(["two", true]);
});

test("a stream of events learns that its client has left", async () => {
  const reader = (await host.fetch("/clock")).body!.getReader();
  expect(new TextDecoder().decode((await reader.read()).value)).toMatch(/^data: /);
  await reader.cancel();
  await logged("the client has left");
  const events = await (await httpScenario(app).at(0).leavingAfter(1500).fetch("/clock")).text();
  expect(events).toBe("data: 1970-01-01T00:00:00.000Z\n\ndata: 1970-01-01T00:00:01.000Z\n\n");
});

test("the request's signal ends a fetch when the client leaves", async () => {
  const client = new AbortController();
  void nextRequest().then(() => client.abort());
  await expect(host.fetch(`/patient?url=${origin}`, { signal: client.signal })).rejects.toThrow();
  await logged("patient: AbortError");
});

test("waitUntil goes on after the response", async () => {
  const asked = nextRequest();
  expect(await (await host.fetch(`/later?url=${origin}`)).text()).toBe("accepted");
  (await asked).writeHead(204).end();
  await logged("later: 204");
});

test("a fetched response is passed on without the encoding that fetch has undone", async () => {
  void nextRequest().then((response) => response.setHeader("content-encoding", "gzip").end(gzipSync("kettle")));
  expect(await (await host.fetch(`/proxy?url=${origin}`)).text()).toBe("kettle");
});

test("a fetched length stays only with the fetched body", async () => {
  for (const [path, text, length] of [["rewritten", "aa", null], ["proxy", "a", "1"]]) {
    void nextRequest().then((response) => response.end("a"));
    const response = await host.fetch(`/${path}?url=${origin}`);
    expect([await response.text(), response.headers.get("content-length")]).toEqual([text, length]);
  }
});

test("the app's /openapi.json wins if it has one", async () => {
  expect(await (await host.fetch("/openapi.json")).json()).toEqual({ info: "own" });
  const ofOlderClient = await fetch(`${host.url}/openapi.json`, { cache: "no-cache" });
  expect(await ofOlderClient.json()).toHaveProperty("paths");
  for (const query of ["host", "fail=1"]) expect(await (await host.fetch(`/openapi.json?${query}`)).json()).toHaveProperty("paths");
});

test("crashes and stacks say what has happened, and where", async () => {
  expect([(await host.fetch("/object")).status, (await host.fetch("/text")).status]).toEqual([500, 500]);
  await logged("Uncaught { status: 422 }");
  await logged("must return a Response, not string");
  expect(await (await host.fetch("/stack")).text()).toMatch(/^Error: here\n {4}at .*site\.ts:\d+\)\n/);
});

test.each(["Thrown", "Later", "Timer", "Job", "Stuck", "Time"])("an effect outlasts a crash: %s", async (how) => {
  await host.fetch(`/effect/${how}`);
  await logged(`test.${how}`);
  expect(host.log()).not.toContain("are dropped");
});

test("a scenario has the effects of a request that has crashed", async () => {
  const site = httpScenario(app);
  await expect(site.fetch("/effect/Later")).rejects.toThrow("after an effect");
  expect(site.effects.map(({ call }) => call.service)).toEqual(["test.Later"]);
});

test("work behind a timer or a read is logged if it is lost, but a timeout is not", async () => {
  const error = vi.spyOn(console, "error").mockImplementation(() => {});
  onTestFinished(() => error.mockRestore());
  const logOf = async (leave: (request: Request) => unknown): Promise<string> => {
    error.mockClear();
    await httpScenario({ fetch: (request: Request) => (leave(request), new Response()) }).fetch("/", { method: "POST", body: "tea" });
    return error.mock.calls.join();
  };
  const timer = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 100));
  expect(await logOf(timer)).toMatch(/setTimeout .* waitUntil/);
  expect(await logOf((request) => request.text())).toMatch(/body .* waitUntil/);
  expect(await logOf(() => [Promise.race([timer(), 1]), AbortSignal.timeout(100), clearTimeout(setTimeout(() => {}, 100))])).toBe("");
});

test("a scenario refuses what the host refuses", async () => {
  await expect(httpScenario({ fetch: () => new Response(null, { headers: { "x-name": "a\x01b" } }) }).fetch("/")).rejects.toThrow("header x-name");
  const post = async (body: string): Promise<number> => (await httpScenario(http(app, { bodyMaxBytes: 3 })).fetch("/echo", { method: "POST", body })).status;
  expect([await post("tea"), await post("teas")]).toEqual([200, 413]);
  const nobody = httpScenario({ fetch: (_, ctx) => ctx.callAs({ sub: "" }, note).then(() => new Response()) });
  expect(await (await nobody.fetch("/")).text()).toContain("the claim sub is empty");
});

test("a scenario fails if the handler awaits something that never comes", async () => {
  await expect(httpScenario({ fetch: () => new Promise<Response>(() => {}) }).fetch("/")).rejects.toThrow("never comes");
}, 30_000);

test("a missing header is no idempotency key", () => {
  expect([undefined, null, "a"].map((key) => note.withIdempotencyKey(key).metadata.length)).toEqual([0, 0, 1]);
});

test("an integer of 64 bits leaves as a string", async () => {
  expect(await (await host.fetch("/cents")).json()).toEqual({ cents: "1152921504606846976" });
});

test("a wrong registration is refused", () => {
  expect(() => http({} as never)).toThrow("a method fetch");
  expect(() => http(app, { path: "/api" } as never)).toThrow("http has no option path");
  expect(() => httpScenario([app, http(app, { prefix: "/admin" })] as never)).toThrow("two HTTP handlers are named test.Web");
});

test("a kept context serves the present request", async () => {
  let kept: HttpContext | undefined;
  let finished = 0;
  const site = httpScenario({
    fetch(_, ctx) {
      kept ??= ctx;
      kept.effect(note);
      kept.waitUntil(new Promise((resolve) => setTimeout(resolve, 10)).then(() => finished++));
      return Response.json([kept.clientAddress, { ...ctx }.clientAddress, kept.caller]);
    },
  });
  await site.fetch("/");
  const response = await site.withClientAddress("192.0.2.1").withMetadata({ "stead-claim-sub": "bob" }).fetch("/");
  expect(await response.json()).toEqual(["192.0.2.1", "192.0.2.1", "bob"]);
  expect([site.effects.length, finished]).toEqual([1, 2]);
});

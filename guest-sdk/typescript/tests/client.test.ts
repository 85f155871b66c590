// The client against a scripted server. tests/support/clients/typed_client.mjs runs it with a real host and in a browser.

import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { constants, createServer as createHttp2Server, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { createElement } from "react";
import { createRoot } from "react-dom/client";
import { expect, onTestFinished, test, vi } from "vitest";
// From dist, where "#connection" leads.
import { type Client, type ClientOptions, Code, createClient } from "../dist/client/index.js";
import { type Live, useLive } from "../dist/client/react.js";
import { service } from "../dist/protobuf/service.js";

type Respond = (response: ServerResponse, request: IncomingMessage) => void;

const CALL = { service: "shop.Shop", method: "Do", payload: new Uint8Array(), metadata: [], response: { decode: () => ({ done: true }) } } as never;
const EMPTY_MESSAGE = Buffer.alloc(5);

const ok: Respond = (response) => response.writeHead(200, { "content-type": "application/proto" }).end();
const badGateway: Respond = (response) => response.writeHead(502).end();
const streams: Respond = (response) => response.writeHead(200, { "content-type": "application/connect+proto" }).write(EMPTY_MESSAGE);

function json(status: number, body: object, headers: Record<string, string> = {}): Respond {
  return (response) => response.writeHead(status, { "content-type": "application/json", "x-request-id": "1", ...headers }).end(JSON.stringify(body));
}

const fails = (status: number, code: string, mark: string): Respond => json(status, { code }, { "stead-error": mark });
const saysRepeatable = (said: boolean): Respond => json(200, { paths: { "/shop.Shop/Do": { post: { "x-stead-repeatable": said } } } });

/** Responds in turn, and from then on as the last one does. */
function inTurn(...script: Respond[]): Respond {
  return (response, request) => (script.length > 1 ? script.shift() : script[0])?.(response, request);
}

async function serve(method: Respond, document: Respond, options: ClientOptions = {}, health = ok): Promise<{ client: Client; attempts: IncomingMessage[] }> {
  const attempts: IncomingMessage[] = [];
  const server = createServer((request, response) => {
    if (request.url === "/openapi.json?host") return document(response, request);
    if (request.url === "/grpc.health.v1.Health/Check") return health(response, request);
    attempts.push(request);
    method(response, request);
  });
  await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
  const client = createClient({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, http2: false, ...options });
  onTestFinished(() => {
    client.close();
    server.close().closeAllConnections();
  });
  return { client, attempts };
}

const wrote = (tokens: string): Respond => (response) => response.writeHead(200, { "content-type": "application/proto", "stead-write-token": tokens }).end();
const sentWrites = ({ headers }: IncomingMessage): string[] => String(headers["stead-write-token"] ?? "").split(", ").filter(Boolean);

test("calls and subscriptions send the newest write token of each entity, for a minute", async () => {
  const failsLater = json(400, { code: "invalid_argument" }, { "stead-error": "other", "stead-write-token": "a.2" });
  const { client, attempts } = await serve(inTurn(wrote("a.1,b.1,no token"), failsLater, streams, ok), badGateway);
  await client.call(CALL);
  await expect(client.call(CALL)).rejects.toMatchObject({ code: Code.InvalidArgument });
  await client.watch(CALL).next();
  const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 60_000);
  await client.call(CALL).finally(() => clock.mockRestore());
  expect(attempts.map(sentWrites)).toEqual([[], ["a.1", "b.1"], ["b.1", "a.2"], []]);
});

test("a new token for all writes replaces the oldest of too many", async () => {
  const many = Array.from({ length: 20 }, (_, entity) => `e${entity}.1`);
  const { client, attempts } = await serve(inTurn(wrote(many.join()), wrote("f.1"), ok), badGateway);
  for (let calls = 0; calls < 3; calls++) await client.call(CALL);
  const [, first, second] = attempts.map(sentWrites);
  const all: unknown = expect.stringMatching(/^all\.[0-9a-f]{16}$/);
  expect([first, second]).toEqual([[...many.slice(5), all], [...many.slice(6), "f.1", all]]);
  expect(first?.at(-1)).not.toBe(second?.at(-1));
});

test("a failed forward is not repeated", async () => {
  const { client, attempts } = await serve(inTurn(fails(503, "unavailable", "other"), fails(503, "unavailable", "forward"), ok), saysRepeatable(true));
  await expect(client.call(CALL)).rejects.toMatchObject({ code: Code.Unavailable });
  expect(attempts).toHaveLength(2);
});

test("a gateway's timeout is in doubt, also with JSON and a request id", async () => {
  const { client } = await serve(inTurn(json(504, { message: "timed out" }), fails(503, "unavailable", "other")), saysRepeatable(false));
  await expect(client.call(CALL)).rejects.toMatchObject({ code: Code.Unknown });
  await expect(client.call(CALL)).rejects.toMatchObject({ code: Code.Unavailable });
});

test("an action gets a refreshed token only if it has not run", async () => {
  const script = inTurn(fails(401, "unauthenticated", "not-run"), ok, fails(401, "unauthenticated", "other"), ok);
  const { client, attempts } = await serve(script, saysRepeatable(false), { token: ({ refresh }) => (refresh ? "new" : "old") });
  expect(await client.call(CALL)).toEqual({ done: true });
  await expect(client.call(CALL)).rejects.toMatchObject({ code: Code.Unauthenticated });
  expect(attempts.map(({ headers }) => headers.authorization)).toEqual(["Bearer old", "Bearer new", "Bearer old"]);
});

test("the host's error at the end of a stream keeps its code", async () => {
  const end = Buffer.from(JSON.stringify({ error: { code: "unavailable" } }));
  const ends: Respond = (response) => response.writeHead(200, { "content-type": "application/connect+proto" }).end(Buffer.concat([Buffer.of(2, 0, 0, 0, end.length), end]));
  const { client } = await serve(ends, badGateway);
  await expect(client.stream(CALL).next()).rejects.toMatchObject({ code: Code.Unavailable });
});

test("a subscription reconnects although a proxy fails for the document", async () => {
  const { client } = await serve(inTurn(badGateway, streams), badGateway);
  expect((await client.watch(CALL).next()).value).toEqual({ done: true });
});

test("a host that has just come back is still asked for the document", async () => {
  const { client, attempts } = await serve(inTurn(badGateway, streams), inTurn(badGateway, badGateway, saysRepeatable(false)), {}, inTurn(badGateway, ok));
  await expect(client.watch(CALL).next()).rejects.toMatchObject({ code: Code.Unavailable });
  expect(attempts).toHaveLength(1);
});

const page = (status: number): Respond => (response) => response.writeHead(status, { "content-type": "text/html" }).end("<p>Not now");
const echoesType: Respond = (response, { headers }) => response.writeHead(404, { "content-type": headers["content-type"] ?? "" }).end();
const FOREIGN = [...[200, 204, 302, 400, 401, 403, 404, 415, 429, 500].map(page), json(200, { paths: {} }), json(404, { code: "not_found" }), echoesType];

test("no response of a proxy ends a call or a subscription, or counts as the document", async () => {
  const check = async (foreign: Respond): Promise<void> => {
    const { client } = await serve(inTurn(foreign, ok, foreign, streams), inTurn(foreign, saysRepeatable(true)), {}, foreign);
    expect(await client.call(CALL)).toEqual({ done: true });
    expect((await client.watch(CALL).next()).value).toEqual({ done: true });
    const action = await serve(foreign, saysRepeatable(false));
    await expect(action.client.call(CALL)).rejects.toMatchObject({ code: Code.Unknown, rawMessage: expect.stringContaining("not from a Stead host") as unknown });
    expect(action.attempts).toHaveLength(1);
  };
  await Promise.all(FOREIGN.map(check));
});

test("a subscription reconnects through a proxy that passes on nothing but its method", async () => {
  const { client } = await serve(inTurn(badGateway, streams), page(404), {}, page(404));
  expect((await client.watch(CALL).next()).value).toEqual({ done: true });
});

test("an error without the mark counts only if the host marks none", async () => {
  const absent = { code: "not_found", message: "no service stead.Absent is deployed" };
  const health = inTurn(json(404, absent), json(404, absent, { "stead-error": "other" }));
  const { client } = await serve(json(409, { code: "already_exists" }), saysRepeatable(false), {}, health);
  await expect(client.call(CALL)).rejects.toMatchObject({ code: Code.AlreadyExists });
  await expect(client.call(CALL)).rejects.toMatchObject({ code: Code.Unknown });
});

test("a gateway that refuses the token causes one refresh", async () => {
  let refreshes = 0;
  const { client, attempts } = await serve(inTurn(page(401), page(401), ok), saysRepeatable(true), { token: ({ refresh }) => `t${(refreshes += Number(refresh))}` });
  await client.call(CALL);
  expect(attempts.map(({ headers }) => headers.authorization)).toEqual(["Bearer t0", "Bearer t1", "Bearer t1"]);
});

test("an action is sent again only if HTTP/2 says that it has not run", async () => {
  type Step = (stream: ServerHttp2Stream) => void;
  const passes: Step = (stream) => stream.respond({ ":status": 200, "content-type": "application/proto" }, { endStream: true });
  const resets = (code: number): Step => (stream) => stream.close(code);
  const leaves = (code: number, back: number): Step => (stream) => stream.session?.goaway(code, (stream.id ?? 0) - back);
  const { NGHTTP2_REFUSED_STREAM: REFUSED, NGHTTP2_INTERNAL_ERROR: BROKEN } = constants;
  let script: Step[] = [];
  const server = createHttp2Server().on("stream", (stream) => {
    stream.on("error", () => {}).resume();
    script.shift()?.(stream);
  });
  await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
  onTestFinished(() => void server.close());
  const cases: [Step[], boolean][] = [
    [Array<Step>(5).fill(resets(REFUSED)), true],
    [[leaves(0, 2)], true],
    [[leaves(BROKEN, 2)], true],
    [[leaves(REFUSED, 0)], false],
    [[resets(BROKEN)], false],
    [[resets(constants.NGHTTP2_NO_ERROR)], false],
  ];
  for (const [steps, isSentAgain] of cases) {
    script = [passes, ...steps, passes];
    const client = createClient({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, repeatable: () => false });
    await client.call(CALL);
    expect(await client.call(CALL).catch((error: unknown) => error)).toMatchObject(isSentAgain ? { done: true } : { code: Code.Unknown });
    client.close();
  }
});

const KEYED = { encode: ({ id }: { id: number }) => Uint8Array.of(8, id), decode: (bytes: Uint8Array) => ({ id: bytes[1] }) } as never;
const Notes = service("shop.Notes", { put: ["Put", KEYED, KEYED, "", "", "id"], get: ["Get", KEYED, KEYED, "", "", "id", "unordered"] });
const named = (method: string, id: number, name: string) => (Notes[method] as Exclude<(typeof Notes)[string], string>)({ id }).withMetadata("name", name);

test("commands to one entity keep their order, and delay neither reads nor other entities", async () => {
  let fail: (() => void) | undefined;
  const hangs: Respond = (...both) => (fail = () => badGateway(...both));
  const { client, attempts } = await serve(inTurn(hangs, ok), badGateway, { repeatable: () => true });
  const first = client.call(named("put", 1, "first"));
  const hasty = client.call(named("put", 1, "hasty").withTimeout(1));
  const later = ["second", "third"].map((name) => client.call(named("put", 1, name)));
  await expect(hasty).rejects.toMatchObject({ code: Code.DeadlineExceeded });
  await expect(client.call(named("put", 1, "cancelled"), { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: Code.Canceled });
  await expect.poll(() => fail, { timeout: 120_000 }).toBeDefined();
  await client.call(named("put", 2, "other"));
  await client.call(named("get", 1, "read"));
  fail?.();
  await Promise.all([first, ...later]);
  expect(attempts.map(({ headers }) => headers.name)).toEqual(["first", "other", "read", "first", "second", "third"]);
});

test.each([{ repeatable: () => false }, { repeatable: () => true, ordered: false }])("calls with the same key overlap with %o", async (options) => {
  const { client } = await serve(inTurn(() => {}, ok), badGateway, options);
  const both = ["one", "other"].map((name) => client.call(named("put", 1, name)));
  await expect(Promise.race(both)).resolves.toEqual({});
});

/** Mounts a component that draws nothing, so that it needs next to no DOM. */
function mount(client: Client): () => Live<object> | undefined {
  let live: Live<object> | undefined;
  const events = { addEventListener() {}, removeEventListener() {} };
  const root = createRoot({ ...events, nodeType: 1, tagName: "DIV", ownerDocument: events } as never);
  root.render(createElement(() => ((live = useLive(client, CALL)), null)));
  return () => live;
}

test("the hooks of a closed client have an error and no data", async () => {
  vi.stubGlobal("window", { HTMLIFrameElement: class {} });
  const { client } = await serve(streams, badGateway);
  const before = mount(client);
  await expect.poll(before, { timeout: 120_000 }).toEqual({ data: { done: true }, isLive: true });
  client.close();
  for (const live of [before, mount(client)]) {
    await expect.poll(live, { timeout: 120_000 }).toMatchObject({ data: undefined, error: { code: Code.Canceled }, isLive: false });
  }
});

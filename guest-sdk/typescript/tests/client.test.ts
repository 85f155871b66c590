// The client against a scripted server. tests/clients/typed_client.mjs runs it with a real host and in a browser.

import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { createElement } from "react";
import { createRoot } from "react-dom/client";
import { expect, onTestFinished, test, vi } from "vitest";
// From dist, where "#connection" leads.
import { type Client, type ClientOptions, Code, createClient } from "../dist/client/index.js";
import { type Live, useLive } from "../dist/client/react.js";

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
    if (request.url === "/openapi.json") return document(response, request);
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

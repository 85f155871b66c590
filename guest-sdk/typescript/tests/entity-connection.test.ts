// The client's WebSockets against a scripted server. tests/support/clients/chat.mjs runs them with hosts and browsers.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { type WebSocket, WebSocketServer } from "ws";
// From dist, where "#connection" leads.
import { atPath, type ClientOptions, Code, createClient } from "../dist/client/index.js";
import { message, service } from "../dist/protobuf/index.js";

const Note = message("test.Note", () => [[1, "text", "string"]]);
const Rooms = service("test.Rooms", { join: ["Join", Note, Note, "both"], watch: ["Watch", Note, Note, "out"] });

type Step = number | ((socket: WebSocket) => void);

/** Accepts the opening, sends the texts, and closes with the code if there is one. */
function says(texts: string[], code?: number): Step {
  return (socket) => {
    socket.send("");
    for (const text of texts) socket.send(Note.encode({ text }));
    if (code) socket.close(code);
  };
}

/** Each handshake takes the next step. A number refuses it, and the request that follows, with that status. */
async function serve(steps: Step[], options: ClientOptions = {}) {
  const received: string[] = [];
  const sockets = new WebSocketServer({ noServer: true });
  let step: Step;
  const server = createServer((_request, response) =>
    response.writeHead(step as number, { "content-type": "text/html" }).end("refused"),
  );
  server.on("upgrade", (request, stream, head) => {
    step = steps.shift()!;
    if (typeof step === "number") return stream.end(`HTTP/1.1 ${step} No\r\n\r\n`);
    sockets.handleUpgrade(request, stream, head, (socket) => {
      socket.on("message", (data) => received.push(Note.decode(data).text));
      step(socket);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = createClient({ url, http2: false, ...options });
  onTestFinished(() => {
    vi.useRealTimers();
    client.close();
    server.close().closeAllConnections();
  });
  const log: string[] = [];
  const listeners = {
    onOpen: () => log.push("open"),
    onMessage: ({ text }) => log.push(text),
    onInterrupted: ({ code }) => log.push(Code[code]),
  };
  return { client, received, log, listeners };
}

test("a connection gets every message, and opens again after each interruption", async () => {
  const steps = [says(["a", "a", ""], 4014), says([], 4008), (socket) => socket.terminate(), says(["b"], 1000)];
  const { client, log, listeners } = await serve(steps);
  await client.connect(Rooms.join, {}, listeners).closed;
  expect(log.join()).toBe("open,a,a,,Unavailable,open,ResourceExhausted,Unavailable,open,b");
});

test("the opening is repeated, but no message is queued or sent twice", async () => {
  const breaksAfterOne: Step = (socket) => {
    socket.send("");
    socket.on("message", () => received.length === 2 && socket.close(4002));
  };
  const { client, received, log, listeners } = await serve([breaksAfterOne, says([])]);
  const room = client.connect(Rooms.join, { text: "opening" }, listeners);
  expect(() => room.send({ text: "early" })).toThrow("the connection is not open");
  await room.ready();
  room.send({ text: "one" });
  await expect.poll(() => log, { timeout: 60_000 }).toContain("Unknown");
  await room.ready();
  room.send({ text: "two" });
  room.close();
  await expect.poll(() => received, { timeout: 60_000 }).toEqual(["opening", "one", "opening", "two"]);
  await expect(room.ready()).rejects.toMatchObject({ code: Code.Canceled });
});

test("a rejected opening is final", async () => {
  const { client, log, listeners } = await serve([(socket) => socket.close(4007, "banned")]);
  const room = client.connect(Rooms.join, {}, listeners);
  await expect(room.ready()).rejects.toMatchObject({ code: Code.PermissionDenied, rawMessage: "banned" });
  expect(log).toEqual([]);
});

test("a handler gets no opening, and its refusal is final after one refresh of the token", async () => {
  const token = vi.fn(() => "token");
  const { client, received, listeners } = await serve([503, says([], 4016), 401, 401], { token });
  const { closed } = client.connect(Rooms.join, "/join", listeners);
  await expect(closed).rejects.toThrow("[unauthenticated] /join responds with 401: refused");
  expect(token.mock.calls.filter(([{ refresh }]) => refresh)).toHaveLength(1);
  expect(received).toEqual([]);
});

test("a page in place of a WebSocket is final", async () => {
  const { client, listeners } = await serve([200]);
  await expect(client.connect(Rooms.join, "/join", listeners).closed).rejects.toThrow(
    "/join responds with 200 and a page",
  );
});

test("a listener that throws ends the connection, and gets no later message", async () => {
  const { client } = await serve([says(["a", "b"])]);
  const onMessage = vi.fn(() => JSON.parse("{"));
  await expect(client.connect(Rooms.join, {}, { onMessage }).closed).rejects.toThrow("SyntaxError");
  expect(onMessage).toHaveBeenCalledOnce();
});

test("a connection without heartbeats is interrupted", async () => {
  const { client, log, listeners } = await serve([says([]), says([])]);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  await client.connect(Rooms.join, {}, listeners).ready();
  await vi.advanceTimersByTimeAsync(45_000);
  expect(log).toEqual(["open", "Unavailable"]);
});

test("a live method behind a handler is watched at its path", async () => {
  const result: Step = (socket) => {
    socket.send(Note.encode({ text: "result" }));
    socket.close(4014);
  };
  const { client } = await serve([result, 403]);
  const inbox = atPath(Rooms.watch, "/inbox");
  const results = client.watch(inbox);
  expect((await results.next()).value).toEqual({ text: "result" });
  await expect(results.next()).rejects.toMatchObject({ code: Code.PermissionDenied });
  await expect(client.call(inbox)).rejects.toThrow("atPath is only for client.watch");
});

// The real component on a host of its own, against a mock of the model.

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { startHost } from "@stead/sdk/testing";
import { expect, onTestFinished, test } from "vitest";
import { Chat } from "../src/gen/chat.js";

test("each token reaches the client before the model sends the next, and the next question has the history", async () => {
  const model = createServer();
  await once(model.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void model.close());
  const url = `http://127.0.0.1:${(model.address() as AddressInfo).port}`;
  const dir = fileURLToPath(new URL("..", import.meta.url));
  const host = await startHost({ dir, allow: [url], secrets: { MODEL_KEY: "key" }, settings: { MODEL_URL: `${url}/v1`, MODEL: "small" } });

  /** Plays the model, and returns what it was asked. */
  async function converse(question: string, tokens: string[]): Promise<unknown> {
    const asked = once(model, "request") as Promise<[IncomingMessage, ServerResponse]>;
    const answer = host.client(Chat).ask({ chatId: "ada", text: question })[Symbol.asyncIterator]();
    let next = answer.next();
    const [request, response] = await Promise.race([asked, next.then(() => asked)]);
    expect([request.url, request.headers.authorization]).toEqual(["/v1/chat/completions", "Bearer key"]);
    const body = await json(request);
    response.setHeader("content-type", "text/event-stream");
    for (const content of tokens) {
      response.write(`data: ${JSON.stringify({ choices: [{ delta: { content } }] })}\n\n`);
      // If anything on the way waited for the whole answer, this would never end.
      expect((await next).value).toEqual({ text: content });
      next = answer.next();
    }
    response.end("data: [DONE]\n\n");
    expect((await next).done).toBe(true);
    return body;
  }

  await converse("Greet me in German.", ["Grü", "ß", " dich!"]);
  expect(await converse("Thanks.", ["Gern."])).toEqual({
    model: "small",
    stream: true,
    messages: [
      { role: "user", content: "Greet me in German." },
      { role: "assistant", content: "Grüß dich!" },
      { role: "user", content: "Thanks." },
    ],
  });
}, 300_000);

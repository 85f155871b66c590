// Identifiers, cryptography and the clients of services. The clients get a `fetch` that answers in place of their service.

import Anthropic from "@anthropic-ai/sdk";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import * as argon2 from "argon2";
import { AwsClient } from "aws4fetch";
import axios from "axios";
import bcrypt from "bcryptjs";
import { Hono } from "hono";
import * as jose from "jose";
import jwt from "jsonwebtoken";
import ky from "ky";
import { customAlphabet, nanoid } from "nanoid";
import OpenAI from "openai";
import Stripe from "stripe";
import { decodeTime, ulid } from "ulid";
import * as uuid from "uuid";

const SECRET = "a secret of at least thirty-two bytes";

/** A `fetch` that gives these answers in turn, and the requests that it got. */
function service(...answers) {
  const seen = [];
  const fetch = async (...given) => {
    const request = new Request(...given);
    seen.push([request.method, request.url, request.headers.get("authorization"), await request.text()]);
    return answers.shift();
  };
  return { fetch, seen };
}

function eventStream(events) {
  const text = events.map((event) => `${event.type ? `event: ${event.type}\n` : ""}data: ${JSON.stringify(event)}\n\n`).join("");
  return new Response(text, { headers: { "content-type": "text/event-stream" } });
}

export const cases = {
  uuid: () => [uuid.version(uuid.v4()), uuid.version(uuid.v7()), uuid.v4() === uuid.v4(), uuid.v5("example.com", uuid.v5.DNS)],
  nanoid: () => [/^[\w-]{21}$/.test(nanoid()), nanoid() === nanoid(), /^[abc]{8}$/.test(customAlphabet("abc", 8)())],
  ulid: () => [decodeTime(ulid(1_700_000_000_000)), ulid() === ulid()],
  "@noble/hashes": () => [bytesToHex(sha256(utf8ToBytes("grüße"))), randomBytes(16).length],
  async bcryptjs() {
    const passwords = ["", "pässword", "a\0b", "🔑\ud800", "x".repeat(71), "x".repeat(72), `x${"ü".repeat(150)}`];
    const stored = await bcrypt.hash("a", 4);
    return [
      ["", "a", "b", "y"].map((minor) => passwords.map((password) => bcrypt.hashSync(password, `$2${minor}$04$abcdefghijklmnopqrstuu`))),
      [bcrypt.compareSync("a", stored), await bcrypt.compare("b", stored), await bcrypt.compare("a", "short")],
      await bcrypt.hash("a", "$2b$03$abcdefghijklmnopqrstuu").catch(String),
    ];
  },
  // In Node.js, this package runs the reference implementation.
  async argon2() {
    const small = { memoryCost: 70, timeCost: 2, salt: Buffer.from("somesalt") };
    const keyed = { secret: Buffer.from("pepper"), associatedData: Buffer.from("ada") };
    const others = [{}, { type: argon2.argon2d }, { type: argon2.argon2i, version: 16 }, { parallelism: 1, hashLength: 100 }, keyed];
    const wrong = [{ timeCost: 0 }, { memoryCost: 8 }, { hashLength: 3 }, { salt: Buffer.from("short") }, { type: 7 }];
    const stored = await argon2.hash("a", { memoryCost: 64 });
    return [
      await Promise.all(others.map((options) => argon2.hash("pässword", { ...small, ...options }))),
      await Promise.all(wrong.map((options) => argon2.hash("a", { ...small, ...options }).catch(() => "refused"))),
      [await argon2.verify(stored, "a"), await argon2.verify(stored, "b"), argon2.needsRehash(stored)],
    ];
  },
  async jose() {
    const claims = () => new jose.SignJWT({ sub: "ada" }).setIssuedAt(1);
    const { publicKey, privateKey } = await jose.generateKeyPair("ES256");
    const keys = jose.createLocalJWKSet({ keys: [await jose.exportJWK(publicKey)] });
    const { payload } = await jose.jwtVerify(await claims().setProtectedHeader({ alg: "ES256" }).sign(privateKey), keys);
    const shared = await claims().setProtectedHeader({ alg: "HS256" }).sign(new TextEncoder().encode(SECRET));
    return [payload, shared, await jose.jwtVerify(shared, new Uint8Array(32)).catch((error) => [error.name, error.code])];
  },
  async jsonwebtoken() {
    const token = jwt.sign({ sub: "ada", iat: 1000 }, SECRET, { expiresIn: "1h" });
    return [token, jwt.verify(token, SECRET, { clockTimestamp: 2000 }), await (async () => jwt.verify(token, SECRET, { clockTimestamp: 9000 }))().catch((error) => error)];
  },
  async aws4fetch() {
    const client = new AwsClient({ accessKeyId: "AKID", secretAccessKey: SECRET, region: "eu-central-1", service: "s3" });
    const request = await client.sign("https://bucket.example/a b.txt", { method: "PUT", body: "text", aws: { datetime: "20240101T000000Z" } });
    return [request.url, request.headers.get("authorization")];
  },
  async stripe() {
    const declined = Response.json({ error: { type: "card_error", code: "card_declined", message: "Declined" } }, { status: 402 });
    const { fetch, seen } = service(Response.json({ id: "pi_1" }), declined);
    const stripe = new Stripe("sk_test_1", { httpClient: Stripe.createFetchHttpClient(fetch) });
    const pay = () => stripe.paymentIntents.create({ amount: 1999, currency: "eur", metadata: { order: "ä 1" } });
    const signature = await stripe.webhooks.generateTestHeaderStringAsync({ payload: '{"id":"evt_1"}', secret: SECRET });
    return [(await pay()).id, await pay().catch((error) => [error.type, error.code]), seen, await stripe.webhooks.constructEventAsync('{"id":"evt_1"}', signature, SECRET)];
  },
  async openai() {
    const chunks = ["Grü", "ße"].map((content) => ({ choices: [{ index: 0, delta: { content } }] }));
    const { fetch, seen } = service(Response.json({}, { status: 429, headers: { "retry-after-ms": "1" } }), eventStream(chunks));
    const stream = await new OpenAI({ apiKey: "key", baseURL: "https://model.example/v1", fetch }).chat.completions.create({ model: "m", messages: [{ role: "user", content: "Hi" }], stream: true });
    const tokens = [];
    for await (const chunk of stream) tokens.push(chunk.choices[0].delta.content);
    return [tokens, seen];
  },
  async "@anthropic-ai/sdk"() {
    const { fetch, seen } = service(eventStream([
      { type: "message_start", message: { id: "m", role: "assistant", content: [], usage: {} } },
      { type: "content_block_start", index: 0, content_block: { type: "text", text: "" } },
      ...["Grü", "ße"].map((text) => ({ type: "content_block_delta", index: 0, delta: { type: "text_delta", text } })),
      { type: "content_block_stop", index: 0 },
      { type: "message_stop" },
    ]));
    const client = new Anthropic({ apiKey: "key", authToken: null, baseURL: "https://model.example", fetch });
    return [await client.messages.stream({ model: "m", max_tokens: 9, messages: [{ role: "user", content: "Hi" }] }).finalText(), seen];
  },
  async axios() {
    const { fetch, seen } = service(Response.json({ id: 1 }), new Response("gone", { status: 404 }));
    const client = axios.create({ baseURL: "https://shop.example", adapter: "fetch", env: { fetch }, auth: { username: "ada", password: "pw" } });
    return [(await client.post("/orders", { item: "ä" }, { params: { a: [1, 2] } })).data, await client.get("/none").catch((error) => [error.message, error.response.data]), seen];
  },
  async ky() {
    const { fetch, seen } = service(Response.json({ id: 1 }), new Response("", { status: 404 }));
    const client = ky.create({ prefixUrl: "https://shop.example", fetch });
    return [await client.post("orders", { json: { item: "ä" }, searchParams: { a: 1 } }).json(), await client.get("none").catch((error) => [error.name, error.response.status]), seen];
  },
  async hono() {
    const app = new Hono().post("/orders/:id", async (c) => c.json({ id: c.req.param("id"), page: c.req.query("page"), form: { ...(await c.req.parseBody()) } }, 201));
    const response = await app.request("/orders/%C3%A4?page=2", { method: "POST", body: new URLSearchParams({ item: "a b" }) });
    return [response.status, response.headers.get("content-type"), await response.json(), (await app.request("/none")).status];
  },
};

export const use = (name) => cases[name]();

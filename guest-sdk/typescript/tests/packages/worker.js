// An app as people write it for Cloudflare Workers. It uses nothing of Stead, so workerd can run it too.

import { AsyncLocalStorage } from "node:async_hooks";
import { env as imported, waitUntil } from "cloudflare:workers";
import { Hono } from "hono";
import { env } from "hono/adapter";
import { contextStorage, getContext } from "hono/context-storage";
import { stream } from "hono/streaming";

const app = new Hono().use(contextStorage());
app.onError((error, c) => c.text(String(error.cause?.message ?? error.message), 500));
const encoded = (text) => new TextEncoder().encode(text);

app.get("/env/:name", (c) => {
  const name = c.req.param("name");
  return c.json([c.env, env(c), imported, { ...c.env }, { ...imported }, Object.create(c.env)].map((each) => each[name]));
});

app.get("/shown", (c) => {
  c.executionCtx.passThroughOnException();
  console.log(c.env, imported, { ...c.env }, new Error(c.env.KEY));
  waitUntil(new Promise((resolve) => setTimeout(resolve, 5)).then(() => console.log("after", getContext().req.path)));
  const listed = [c.env, imported].map((each) => [Object.entries(each), Object.getOwnPropertyNames(each).map((name) => each[name])]);
  return c.json([c.env, imported, { ...c.env, added: "kept" }, { ...imported }, listed]);
});

let firstSnapshot;
const storage = new AsyncLocalStorage();
app.get("/kept", (c) => {
  const isFirst = !firstSnapshot;
  firstSnapshot ??= storage.run("first", () => AsyncLocalStorage.snapshot());
  return c.json([isFirst, firstSnapshot(() => storage.getStore())]);
});

app.get("/stream/:name", () => {
  const name = () => getContext().req.param("name");
  let left = 3;
  const pull = (out) => (left-- > 0 ? out.enqueue(name()) : out.close());
  const transform = (text, out) => out.enqueue(encoded(`${text}-${name()} `));
  return new Response(new ReadableStream({ pull }, { highWaterMark: 0 }).pipeThrough(new TransformStream({ transform })));
});

const doubled = (body) => body.pipeThrough(new TransformStream({ transform: (chunk, out) => [chunk, chunk].forEach((each) => out.enqueue(each)) }));
const failing = (body) => body.pipeThrough(new TransformStream({ flush: (out) => out.error(new Error("wrong checksum")) }));
const WAYS = {
  body: (url, { body }) => fetch(url, { method: "PUT", body }),
  request: (url, request) => fetch(new Request(url, request)),
  half: (url, { body }) => fetch(url, { method: "PUT", body, duplex: "half" }),
  full: (url, request) => fetch(new Request(url, request), { duplex: "full" }),
  changed: async (url, request) => fetch(url, { method: "PUT", headers: request.headers, body: `${await request.text()}!` }),
  doubled: (url, { headers, body }) => fetch(url, { method: "PUT", headers, body: doubled(body) }),
  failing: (url, { headers, body }) => fetch(url, { method: "PUT", headers, body: failing(body) }),
  bytes: (url) => fetch(url, { method: "PUT", body: "x".repeat(17_000_000) }),
};
app.put("/pass/:way", (c) => WAYS[c.req.param("way")](c.env.STORE, c.req.raw));

app.put("/relay/:way", async (c) => {
  const way = c.req.param("way");
  const { body, headers } = await fetch(c.env.STORE);
  if (way === "doubled") c.header("content-length", headers.get("content-length"));
  return stream(c, (out) => out.pipe(way === "doubled" ? doubled(body) : body), (_, out) => way === "told" && out.write("sorry"));
});

async function fileName(quoted, lineEnd = "\r\n") {
  const body = ["--x", `Content-Disposition: form-data; name="f"; filename=${quoted}`, "", "text", "--x--"].join(lineEnd);
  const form = await new Response(body, { headers: { "content-type": "multipart/form-data; boundary=x" } }).formData();
  return `${form.get("f").name}: ${await form.get("f").text()}`;
}

app.get("/lenient", async (c) => {
  const post = new Request("https://ada:key@a.test", { method: "PUT", body: "a", mode: "no-cors", referrer: "client" });
  c.header("x-price", "5 €");
  return c.json([
    await fileName(String.raw`"27\" a\\b"`),
    await fileName(' "bare"', "\n"),
    new Request(post, { method: "GET", body: null }).body,
    new Response("", { status: 204 }).body,
    new Headers({ "set-cookie": "a=€" }).getAll("Set-Cookie"),
    await new Response(ReadableStream.from([encoded("a").buffer, new DataView(encoded("b").buffer)])).text(),
  ]);
});

app.get("/image", (c) => c.json([new globalThis.ImageData(2, 3).data.length, new globalThis.ImageData(new Uint8ClampedArray(24), 2).height]));

export default app;

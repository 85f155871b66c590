// A Hono app that uses the framework's helpers, in a project without a .proto.

import { Call, Code, Rejection } from "@stead/sdk";
import { getSignedCookie, setSignedCookie } from "hono/cookie";
import { cors } from "hono/cors";
import { jwt } from "hono/jwt";
import { streamSSE } from "hono/streaming";
// sample: hello
import type { HttpContext } from "@stead/sdk/http";
import { Hono } from "hono";

const app = new Hono<{ Bindings: HttpContext }>();

// Hono would respond to a rejected call with 500. Stead gives it its status, such as 404 for NOT_FOUND.
app.onError((error) => {
  if ("getResponse" in error) return error.getResponse(); // Hono's own HTTPException
  throw error;
});

app.get("/hello/:name", (c) => c.json({ hello: c.req.param("name"), from: c.env.clientAddress }));

export default app;
// sample: end

const userWithPassword = async (_: unknown, form: Record<string, unknown>) => (form["password"] === "tea" ? String(form["name"]) : undefined);

// sample: cookie
app.post("/login", async (c) => {
  const user = await userWithPassword(c.env, await c.req.parseBody());
  if (!user) return c.text("The name or the password is wrong.", 401);
  const session = JSON.stringify({ user, until: Date.now() + 86_400_000 });
  await setSignedCookie(c, "session", session, c.env.secret("COOKIE_KEY"), { httpOnly: true, secure: true, sameSite: "Lax" });
  return c.redirect("/me", 303);
});

app.get("/me", async (c) => {
  const { user, until } = JSON.parse((await getSignedCookie(c, c.env.secret("COOKIE_KEY"), "session")) || "{}");
  return until > Date.now() ? c.text(`Hello, ${user}`) : c.redirect("/login");
});
// sample: end

app.get("/clock", (c) =>
  streamSSE(c, async (stream) => {
    stream.onAbort(() => console.log("the client has left"));
    while (!stream.aborted) {
      await stream.writeSSE({ data: new Date().toISOString() });
      await stream.sleep(1000);
    }
  }),
);

const toJson = (reply: object): string => JSON.stringify(reply, (_, value: unknown) => (typeof value === "bigint" ? String(value) : value));

app.get("/cents", (c) => c.body(toJson({ cents: 2n ** 60n }), 200, { "content-type": "application/json" }));

app.get("/claims", cors({ origin: "https://app.test" }), jwt({ secret: "key", alg: "HS256" }), (c) => c.json(c.get("jwtPayload")));

app.get("/headers", (c) => {
  const headers = [["set-cookie", "a=1"], ["set-cookie", "b=2"], ["X-Name", c.req.raw.clone().headers.get("x-name")!]];
  return new Response(null, { status: 204, headers: headers as [string, string][] });
});

app.get("/name", (c) => c.text("é€", 200, { "x-name": c.req.header("x-name")! }));

app.post("/upload", async (c) => c.body(await ((await c.req.parseBody())["file"] as File).arrayBuffer(), 201));

app.post("/echo", (c) => new Response(c.req.raw.body));

app.get("/openapi.json", (c) => c.json({ info: "own" }, c.req.query("fail") ? 404 : 200));

app.get("/rewritten", async (c) => {
  const response = await fetch(c.req.query("url")!);
  const doubled = new TransformStream<Uint8Array, Uint8Array>({ transform: (bytes, out) => out.enqueue(Uint8Array.of(...bytes, ...bytes)) });
  return new Response(response.body!.pipeThrough(doubled), response);
});

app.get("/proxy", async (c) => {
  const response = await fetch(c.req.query("url")!, { headers: { "accept-encoding": "gzip" } });
  // Middleware such as `etag` reads a clone.
  await response.clone().text();
  return response;
});

app.get("/later", (c) => {
  c.executionCtx.waitUntil(fetch(c.req.query("url")!, { signal: c.req.raw.signal }).then(({ status }) => console.log(`later: ${status}`)));
  return c.text("accepted", 202);
});

app.get("/patient", async (c) => {
  const reason = await fetch(c.req.query("url")!, { signal: c.req.raw.signal }).catch((error) => error.name);
  console.log(`patient: ${reason}`);
  return c.text("too late");
});

const nextRows: (context: HttpContext) => Promise<string> = () => Promise.reject(new Rejection(Code.DataLoss, "torn"));

app.get("/export", (c) => {
  const body = new ReadableStream({
    async pull(controller) {
      const rows = await nextRows(c.env);
      if (rows) controller.enqueue(new TextEncoder().encode(rows));
      else controller.close();
    },
  });
  return c.body(body, 200, { "content-type": "text/csv" });
});

// The host logs the name of a service that is not deployed.
app.get("/effect/:how", async (c) => {
  const how = c.req.param("how");
  const effect = (): void => c.env.effect(new Call(`test.${how}`, "Note", new Uint8Array(), undefined as never));
  const fail = (): never => {
    throw new Error("after an effect");
  };
  if (how === "Later") c.executionCtx.waitUntil(c.env.sleep(5).then(effect));
  else if (how === "Timer" || how === "Job") c.executionCtx.waitUntil(c.env.sleep(5).then(() => (effect(), (how === "Job" ? queueMicrotask : setTimeout)(fail), c.env.sleep(1000))));
  else effect();
  if (how === "Time") for (;;);
  if (how === "Stuck") await new Promise(() => {});
  return how === "Timer" || how === "Job" ? c.text("accepted") : fail();
});

app.get("/rejected", () => Promise.reject(new Rejection(Code.NotFound, "no kettle")));
app.get("/object", () => Promise.reject({ status: 422 }));
app.get("/text", () => "text" as never);
app.get("/stack", (c) => c.text(new Error("here").stack!));

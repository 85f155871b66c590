// Cases of `fetch`. Each gets the origins of two servers that answer as `respond` of server.js does.

import { attempt, encoded, streamOf } from "./helpers.js";

const seen = async (response) => [response.status, response.statusText, response.redirected, new URL(response.url).pathname, await response.text()];
const redirect = (origin, status, to) => `${origin}/redirect?status=${status}&to=${encodeURIComponent(to)}`;
const POST = { method: "POST", body: "é", headers: { authorization: "key", cookie: "c=1" } };

export const redirectsChangeMethodsAndDropCredentials = (own, other) =>
  Promise.all([301, 302, 303, 307, 308].flatMap((status) => ["/echo#f", `${other}/echo`].map((to) => fetch(redirect(own, status, to), POST).then(seen))));

export const redirectsCanBeRefused = (own) =>
  Promise.all([
    fetch(redirect(own, 302, "/echo"), { redirect: "manual" }).then((response) => [response.status, response.headers.get("location")]),
    attempt(() => fetch(redirect(own, 302, "/echo"), { redirect: "error" })),
    attempt(() => fetch(redirect(own, 302, ""))),
    attempt(() => fetch(redirect(own, 302, "data:,a"))),
    attempt(() => fetch(redirect(own, 307, "/echo"), { method: "POST", body: streamOf(encoded("a")), duplex: "half" })),
  ]);

export const bodiesAreSent = (own) =>
  Promise.all([new URLSearchParams("a=b c"), new Blob(["b"], { type: "a/b" }), streamOf(encoded("s"), encoded("t"))].map((body) => fetch(new Request(`${own}/echo`, { method: "PUT", body, duplex: "half" })).then(seen)));

export async function responsesHaveHeadersAndMayHaveNoBody(own) {
  const [head, empty] = [await fetch(`${own}/echo`, { method: "HEAD" }), await fetch(`${own}/empty`)];
  return [head.body, empty.status, empty.body, empty.headers.getSetCookie()];
}

export const aBodyIsDecompressedThoughTheRequestNamesItsCodings = (own) => fetch(`${own}/gzip`, { headers: { "accept-encoding": "gzip" } }).then(seen);

export async function anAbortEndsTheRequestOrItsBody(own) {
  const controller = new AbortController();
  const reader = (await fetch(`${own}/endless`, { signal: controller.signal })).body.getReader();
  const { value } = await reader.read();
  controller.abort();
  return [value[0], await attempt(() => reader.read()), await attempt(() => fetch(`${own}/echo`, { signal: AbortSignal.abort("why") }))];
}

export const dataUrlsAreRead = () =>
  Promise.all(
    ["data:,a%20b#f", "data:text/HTML; charset=utf-8;base64,w6k=", "data:;base64,*", "data:none", "file:///none", "/relative"].map((url) =>
      attempt(() => fetch(url).then(async (response) => [response.headers.get("content-type"), await response.text()])),
    ),
  );

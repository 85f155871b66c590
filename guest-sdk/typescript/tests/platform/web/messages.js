import { attempt, bytes, collect, encoded, streamOf } from "./helpers.js";

const URL_A = "https://a.example/p";
const entriesOf = (form) => Promise.all([...form].map(async ([name, value]) => [name, typeof value === "string" ? value : [value.name, value.type, await value.text()]]));

export function headersAreSortedAndCombined() {
  const headers = new Headers([["B", " 1\t"], ["a", "é"], ["b", 2], ["Set-Cookie", "x=1"], ["set-cookie", "y=2"], ["cookie", "c=1"], ["Cookie", "d=2"]]);
  const seen = [[...headers], headers.get("B"), headers.get("set-cookie"), headers.getSetCookie(), headers.get("x"), headers.has("A")];
  headers.set("b", "3");
  headers.delete("A");
  return [...seen, Object.fromEntries(new Headers(headers)), [...new Headers({ z: undefined }).values()]];
}

export const badHeadersAreRefused = () => [{ "a b": "" }, { "": "" }, { a: "1\n2" }, { a: "\0" }, [["a"]], null, "a"].map((init) => attempt(() => new Headers(init)));

export async function blobsJoinAndSlice() {
  const source = bytes(0x62, 0x63);
  const blob = new Blob(["é", source, source.buffer, new Blob(["d"]), 1], { type: "Text/Plain" });
  source.fill(0);
  const file = new File([blob], "a.txt", { lastModified: 5 });
  const slices = await Promise.all([blob.slice(2, -1), blob.slice(-2), blob.slice(5, 2)].map((slice) => slice.text()));
  return [blob.size, blob.type, await blob.arrayBuffer(), slices, await collect(blob.slice(0, 2).stream()), file.name, file.lastModified, file.type, file instanceof Blob, attempt(() => new Blob("a"))];
}

function sampleForm() {
  const form = new FormData();
  form.append("a", "one\ntwo é");
  form.append('quo"te', 2);
  form.append("a", new Blob(["\r\n--x"], { type: "text/x" }));
  form.set("file", new File([""], "old"), 'nä"me.txt');
  return form;
}

export async function formsAreWrittenAsMultipart() {
  const response = new Response(sampleForm());
  const [type, boundary] = response.headers.get("content-type").split("=");
  return [type, (await response.clone().text()).replaceAll(boundary, "B").trimEnd(), await entriesOf(await response.formData())];
}

export function formsAreRead() {
  const part = (head, value) => `--B\r\nContent-Disposition: form-data; ${head}\r\n\r\n${value}\r\n`;
  const multipart = 'multipart/form-data; boundary="B"';
  const bodies = [
    [multipart, `${part('name="a"', "")}${part('name="f"; filename="a;b.txt"', "x\r\ny")}--B--\r\n`],
    [multipart, `${part('name="f"; filename="f"\r\nContent-Transfer-Encoding: base64', "aGk=")}--B--`],
    [multipart, part('name="a"', "cut")],
    ["multipart/form-data", ""],
    ["application/x-www-form-urlencoded; charset=utf-8", "a=1+2&b=%C3%A9"],
    ["text/plain", "a=1"],
  ];
  return Promise.all(bodies.map(([type, body]) => attempt(() => new Response(body, { headers: { "content-type": type } }).formData().then(entriesOf))));
}

export function bodiesHaveTheirTypes() {
  async function* generated() {
    yield encoded("g");
  }
  const bodies = ["\ufeffé", bytes(65), bytes(66).buffer, new URLSearchParams("a=b c"), new Blob(["b"], { type: "a/b" }), streamOf(bytes(67), bytes(68)), generated(), { a: 1 }, null];
  return Promise.all(bodies.map((body) => new Response(body)).map(async (response) => [response.headers.get("content-type"), await response.text(), response.bodyUsed]));
}

export async function aBodyIsReadOnce() {
  const results = [];
  for (const response of [new Response("[1]"), new Response(streamOf(encoded("[1]")))]) {
    const copy = response.clone();
    results.push(await response.json(), response.bodyUsed, response.body.locked, await attempt(() => response.text()), attempt(() => response.clone()));
    results.push(copy.bodyUsed, await collect(copy.body), copy.bodyUsed);
  }
  return [results, await attempt(() => new Response("{").json()), await attempt(() => new Response(streamOf("text")).text())];
}

export const responsesHaveTheirFields = () =>
  [
    () => new Response(),
    () => new Response("", { status: 404, statusText: "No", headers: { a: "1" } }),
    () => Response.json({ a: 1 }, { status: 201 }),
    () => Response.redirect(URL_A, 307),
    () => Response.error(),
    () => new Response("a", { status: 204 }),
    () => new Response("", { status: 101 }),
    () => new Response("", { statusText: "\n" }),
    () => Response.json(undefined),
    () => Response.json(1, { status: 204 }),
    () => Response.redirect("/a"),
    () => Response.redirect(URL_A, 200),
    () => Response.error().headers.set("a", "1"),
  ].map((make) =>
    attempt(() => {
      const { status, statusText, ok, type, url, redirected, headers, body } = make();
      return [status, statusText, ok, type, url, redirected, [...headers], body === null];
    }),
  );

export const requestsHaveTheirFields = () =>
  [
    [`${URL_A}#f`],
    [new URL(URL_A), { method: "post", body: "a", redirect: "manual", credentials: "include", cache: "no-store", keepalive: true }],
    [new Request(URL_A, { headers: { a: "1" }, method: "PUT" }), { headers: { b: "2" } }],
    [URL_A, { method: "POST", body: streamOf(), duplex: "half" }],
    ["/relative"],
    [URL_A, { body: "a" }],
    [URL_A, { method: "TRACE" }],
    [URL_A, { method: "a b" }],
    [URL_A, { redirect: "no" }],
    [URL_A, { signal: 1 }],
  ].map((values) =>
    attempt(() => {
      const request = new Request(...values);
      return [[...request.headers], ...["url", "method", "mode", "credentials", "cache", "redirect", "referrer", "keepalive", "duplex", "bodyUsed"].map((name) => request[name])];
    }),
  );

export async function aRequestTakesTheBodyAndSignalOfAnother() {
  const controller = new AbortController();
  const first = new Request(URL_A, { method: "POST", body: "a", signal: controller.signal });
  const [copy, second] = [first.clone(), new Request(first)];
  controller.abort("why");
  return [first.bodyUsed, await second.text(), await copy.text(), second.signal.reason, copy.signal.reason, attempt(() => new Request(first))];
}

export function headersTakeAnyName() {
  const headers = new Headers([["__proto__", "a"], ["10", ""], ["9", "b "], ["10", "c"]]);
  return [[...new Headers(headers)], headers.has("constructor"), headers.get("__proto__")];
}

export async function aCloneSharesNothingWithItsResponse() {
  const response = new Response("é\ud800", { status: 201, statusText: "Made", headers: { A: "1", a: "2" } });
  const clone = response.clone();
  clone.headers.append("a", "3");
  new Uint8Array(await clone.arrayBuffer()).fill(0);
  return [clone.status, clone.statusText, [...clone.headers], [...response.headers], await response.text()];
}

export function formsWithOddEscapesAreRead() {
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  const texts = ["&&a&=&=b&c==d&", "a+b=%2B+%2b", "%=%4&%4g=%%41", "a=%C3%A9%C3&%FF%ED%A0%80=%F0%9F%98", "é=€", "a=%00%EF%BB%BF"];
  return Promise.all(texts.map(async (text) => entriesOf(await new Response(text, { headers }).formData())));
}

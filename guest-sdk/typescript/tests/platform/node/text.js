import path from "node:path";
import querystring from "node:querystring";
import url from "node:url";
import { attempt } from "./attempt.js";

const PATHS = ["", ".", "/", "a/b.tar.gz", "/a//b/../c/", "../.a", "a/..", "/a/b.", "..."];

export const paths = () => [
  ["normalize", "dirname", "basename", "extname", "isAbsolute", "parse"].map((method) => PATHS.map((name) => path[method](name))),
  PATHS.map((first) => PATHS.map((second) => [path.join(first, second), path.posix.resolve("/x", first, second), path.relative(`/x/${first}`, `/x/${second}`)].join(" "))),
  [path.basename("a/b.txt", ".txt"), path.format({ dir: "/a", name: "b", ext: "txt" }), path.sep, attempt(() => path.join(1)).split(" ")[0]],
];

export const queryStrings = () => [
  ["a=1&a=2&b&c=%E2%82%AC+x&d[e]=%zz&=f&__proto__=1", "a=%ff"].map((text) => Object.entries(querystring.parse(text))),
  querystring.stringify({ a: [1, true], b: "€ +!'", c: null, d: {}, e: NaN, f: 1n }),
  querystring.parse("a:1;b:2", ";", ":"),
];

export const oldUrls = () => [
  ["https://u:p%40@Bücher.example:8080/a b/../c?x=1&x=2#h", "/only/path?q", "mailto:a@b.c", "//host/p"].map((text) => ({ ...url.parse(text, true) })),
  url.format({ protocol: "https", hostname: "a.b", pathname: "c d", query: { e: [1, 2] } }),
  url.format(new URL("https://a:b@c.d/?e#f"), { auth: false, fragment: false }),
  url.resolve("https://a.b/c/d", "../e?f"),
  [url.fileURLToPath("file:///a%20b"), url.pathToFileURL("/a b#c").href, url.domainToASCII("Bücher.example"), url.domainToUnicode("xn--bcher-kva.example"), url.URL === URL],
];

import { attempt, seeded } from "./helpers.js";

const PARTS = ["href", "origin", "protocol", "username", "password", "host", "hostname", "port", "pathname", "search", "hash"];
const partsOf = (url) => PARTS.map((name) => url[name]);

export const urlsAreParsed = () =>
  [
    "https://example.com/a",
    " HTTPS://Us%65r:p@ss@EXAMPLE.com:443/a/./b/../%2E%2e/c d?x='y' z#<f>\n",
    "http:\\\\example.com\\a\\b",
    "https://bücher.example/ä?ö#ü",
    "https://faß.de",
    "https://xn--bcher-kva.example",
    "http://0x7f.1:0080",
    "http://[2001:DB8:0:0::1]:8080/",
    "http://[::ffff:1.2.3.4]",
    "postgres://u:p@DB.local:5432/name?ssl=true",
    "mailto:ada@example.com?subject=a b",
    "file://host/C|/../a",
    "file:////a//b",
    "web+x:/.//p",
    "blob:https://example.com/1",
    "data:text/plain,a\ud800",
    "",
    "example.com",
    "http://",
    "http://a b",
    "http://a:65536",
    "http://a:1x",
    "http://1.2.3.4.5",
    "http://[::1",
    "http://user@",
    "x://a<b",
  ].map((text) => [URL.canParse(text), attempt(() => partsOf(new URL(text)))]);

export const referencesAreResolved = () =>
  ["https://u@a.example:8/b/c/d?q#f", "file://host/C:/a/b", "x://h/a/b", "bad"].flatMap((base) =>
    ["", ".", "..", "../../../g", "/g", "//g", "?y", "#s", "g;x?y#s", "https:g", "http:g", "\\g", "D|/x"].map((text) => attempt(() => new URL(text, base).href)),
  );

export function randomUrlsAreParsed() {
  const pieces = ["/", "/", "//", "\\", ".", "..", "%2e", "a", "B", "é", ":", "@", "?", "#", "1", "80", "%", "%41", "[", "]", "\t", "'", '"', "{"];
  const next = seeded(1);
  return Array.from({ length: 1000 }, () => {
    const text = ["http://", "https:", "wss://h", "x://h/p/q/"][next(4)] + Array.from({ length: next(8) }, () => pieces[next(pieces.length)]).join("");
    return [text, attempt(() => new URL(text).href)];
  });
}

export function settersChangeOnePart() {
  const values = {
    href: ["http://b/?x=1", "bad"],
    protocol: ["wss", "http:rest", "file", "y", "1"],
    username: ["é@:", ""],
    password: ["/#", ""],
    host: ["B.example:443", "b:8x/c", "[::1]:7", "a b"],
    hostname: ["bücher.example", "b:1", "b/c"],
    port: ["443", "", "8080x", "65536"],
    pathname: ["a b?#", "//x", "/a/../b", "\\c"],
    search: ["", "?", "??a#'"],
    hash: ["", "#", "#a b"],
  };
  return ["https://u:p@a.example:8/p?q#f", "x://h/p", "mailto:a@b"].flatMap((text) =>
    Object.entries(values).flatMap(([name, all]) => all.map((value) => [text, name, value, attempt(() => Object.assign(new URL(text), { [name]: value }).href)])),
  );
}

export function parametersAndTheirUrlFollowEachOther() {
  const url = new URL("https://a.example/?b=1%202&a=~#f");
  const { searchParams } = url;
  const seen = [url.href];
  searchParams.append("c", "é &");
  searchParams.sort();
  seen.push(url.href, JSON.stringify({ url }));
  url.search = "z=9";
  seen.push([...searchParams]);
  searchParams.delete("z");
  return [...seen, `${url}`, searchParams === url.searchParams];
}

export function parametersAreAList() {
  const all = new URLSearchParams("?a=1&&b=%zz%ff+%2B&a=2&c&=d&a=3");
  const seen = [[...all], all.size, all.get("a"), all.get("x"), all.getAll("a"), all.has("a", "2"), all.has("a", "9")];
  all.delete("a", "1");
  all.set("a", "\ud800*'~");
  all.forEach((value, name) => seen.push([name, value]));
  return [...seen, [...all.keys()], [...all.values()], String(all), String(all.entries())];
}

export const parametersAreMadeOfAnything = () =>
  [{ a: 1, b: [2, 3], c: undefined }, [["a", null]], new Map([["k", "v"]]), new URLSearchParams("x=y"), 5, undefined, [["a"]], ["ab"]].map((init) =>
    attempt(() => String(new URLSearchParams(init))),
  );

export function anInvalidUrlHasACode() {
  try {
    return new URL("nope");
  } catch ({ name, message, code, input }) {
    return [name, message, code, input];
  }
}

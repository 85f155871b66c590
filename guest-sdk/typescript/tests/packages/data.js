// Validation, text and formats.

import Ajv from "ajv";
import { parse as parseCsv } from "csv-parse";
import currency from "currency.js";
import debug from "debug";
import Decimal from "decimal.js";
import Emitter from "eventemitter3";
import { XMLBuilder, XMLParser } from "fast-xml-parser";
import { gunzipSync, gzipSync, strFromU8, strToU8 } from "fflate";
import Handlebars from "handlebars";
import { produce } from "immer";
import Joi from "joi";
import { dump, load } from "js-yaml";
import { parsePhoneNumberWithError } from "libphonenumber-js";
import _ from "lodash";
import { LRUCache } from "lru-cache";
import MarkdownIt from "markdown-it";
import { marked } from "marked";
import Mustache from "mustache";
import Papa from "papaparse";
import qs from "qs";
import sanitize from "sanitize-html";
import semver from "semver";
import slugify from "slugify";
import * as v from "valibot";
import validator from "validator";
import YAML from "yaml";
import { z } from "zod";

const ORDERS = [{ id: 1, who: "ada", total: 12.5 }, { id: 2, who: "bob", total: 3 }, { id: 3, who: "ada", total: 7 }];
const MARKDOWN = "# Grüße\n\nA [link](https://example.com/ä?b=c&d) &copy; and `code`.\n\n| a | b |\n|---|---|\n| 1 | 2 |\n\n- one\n  - two\n";
const CSV = 'name,note\r\nAda,"says ""hi"", twice"\r\nJosé,42\r\n';
const YAML_TEXT = "base: &base { retries: 3, on: true }\nlist:\n  - *base\n  - |\n    two\n    lines\n";

export const cases = {
  zod() {
    const schema = z.object({ site: z.url(), mail: z.email(), address: z.ipv6(), at: z.coerce.date(), count: z.number().int().default(1) });
    const good = { site: "https://bücher.example/a", mail: "ada@example.com", address: "2001:db8::1", at: "2024-03-01T10:00:00Z" };
    return [schema.parse(good), schema.safeParse({ ...good, site: "no url", count: 1.5 }).error.issues.map(({ message }) => message)];
  },
  valibot() {
    const schema = v.object({ site: v.pipe(v.string(), v.url()), name: v.pipe(v.string(), v.maxBytes(4)) });
    return [v.parse(schema, { site: "https://example.com", name: "Ada" }), v.safeParse(schema, { site: "x", name: "José" }).issues.map(({ message }) => message)];
  },
  ajv() {
    const check = new Ajv({ allErrors: true }).compile({ type: "object", required: ["id"], properties: { id: { type: "integer" }, tags: { type: "array", items: { type: "string", pattern: "^\\p{L}+$" } } } });
    return [check({ id: 1, tags: ["é"] }), check({ tags: ["1"] }), check.errors];
  },
  joi() {
    const schema = Joi.object({ mail: Joi.string().email({ tlds: false }), site: Joi.string().uri(), age: Joi.number().min(18) });
    return [schema.validate({ mail: "ada@example.com", site: "https://example.com", age: "20" }).value, schema.validate({ mail: "ada", age: 3 }, { abortEarly: false }).error.message];
  },
  validator: () => [validator.isEmail("ada@example.com"), validator.isURL("https://example.com/a?b"), validator.isIBAN("DE89370400440532013000"), validator.isDate("2024-02-30"), validator.escape("<a>")],
  "libphonenumber-js"() {
    const number = parsePhoneNumberWithError("030 901820", "DE");
    return [number.number, number.formatInternational(), number.isValid()];
  },
  lodash: () => [_.mapValues(_.groupBy(ORDERS, "who"), (list) => _.sumBy(list, "total")), _.orderBy(ORDERS, "total"), _.cloneDeep(new Map([[1, new Date(0)]])), _.template("<%- a %>")({ a: "<" })],
  immer() {
    const next = produce(ORDERS, (draft) => void (draft[1].total += 1));
    return [next, next[0] === ORDERS[0], Object.isFrozen(next)];
  },
  "decimal.js": () => [new Decimal("0.1").plus("0.2").toString(), new Decimal(2).sqrt().toFixed(15), new Decimal("1.005").toDecimalPlaces(2).toNumber()],
  "currency.js": () => [currency(19.99).multiply(3).format(), currency(10).distribute(3).map(String)],
  yaml: () => [YAML.parse(YAML_TEXT), YAML.stringify({ orders: ORDERS, text: "yes: no" })],
  "js-yaml": () => [load(YAML_TEXT), dump(ORDERS)],
  papaparse: () => [Papa.parse(CSV, { header: true, dynamicTyping: true, skipEmptyLines: true }).data, Papa.unparse(ORDERS)],
  async "csv-parse"() {
    const rows = [];
    for await (const row of parseCsv(Buffer.from(CSV), { columns: true })) rows.push(row);
    return rows;
  },
  "fast-xml-parser": () => [new XMLParser({ ignoreAttributes: false }).parse('<a id="1"><b>x &amp; y</b><b>2</b></a>'), new XMLBuilder().build({ order: ORDERS })],
  marked: () => marked.parse(MARKDOWN),
  "markdown-it": () => new MarkdownIt({ linkify: true }).render(`${MARKDOWN}\nwww.example.com`),
  "sanitize-html": () => sanitize('<p onclick="a()">Hi <script>b()</script><a href="javascript:c()">x</a><a href="https://example.com">y</a></p>'),
  handlebars: () => Handlebars.compile("{{#each orders}}{{@index}}: {{who}}{{#if @last}}.{{else}}, {{/if}}{{/each}} {{note}}")({ orders: ORDERS, note: "<b>" }),
  mustache: () => Mustache.render("{{#orders}}{{who}} {{/orders}}{{note}}", { orders: ORDERS, note: "<b>" }),
  qs: () => [qs.parse("a[b]=1&a[c][]=%E2%82%AC&d=x+y"), qs.stringify({ a: { b: [1, "ü"] }, at: new Date(0) })],
  semver: () => [semver.satisfies("1.4.2", "^1.2"), semver.inc("1.4.2", "minor"), semver.sort(["1.10.0", "1.2.0", "1.2.0-rc.1"])],
  slugify: () => slugify("Grüße aus Köln & 東京!", { lower: true, strict: true, locale: "de" }),
  fflate: () => [gzipSync(strToU8("grüße ".repeat(50)), { mtime: 0 }), strFromU8(gunzipSync(gzipSync(strToU8("grüße"))))],
  "lru-cache"() {
    const cache = new LRUCache({ max: 2 }).set("a", 1).set("b", 2);
    return [cache.get("a"), [...cache.set("c", 3).keys()]];
  },
  eventemitter3() {
    const seen = [];
    return [new Emitter().once("x", (value) => seen.push(value)).emit("x", 1), seen];
  },
  debug() {
    debug.enable("shop:*");
    const enabled = [debug("shop:cart").enabled, debug("other").enabled];
    debug.disable();
    return enabled;
  },
};

export const use = (name) => cases[name]();

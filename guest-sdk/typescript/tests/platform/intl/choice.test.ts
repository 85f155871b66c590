import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { build, entity } from "../../project.js";
import { inEngine } from "../harness.js";
import { literal } from "./choice.js";

test("a module has the locales and options that its code names, and refuses others by name", async () => {
  const engine = inEngine(new URL("./choice.js", import.meta.url));
  expect(await engine.run("literal")).toEqual({ value: literal() });
  expect(await engine.run("usual")).toEqual({ value: ["1/1/1970", "en-US", true] });
  const refusals: [string, ...unknown[]][] = [
    ['"locales": ["fr-CA"]', "date", ["fr-CA", "fr"]],
    ['"locales": ["fr-u-nu-arab"]', "number", "fr", { numberingSystem: "arab" }],
    ["no calendar japanese", "date", "fr-u-ca-japanese"],
    ['"intl": ["timeZone"]', "date", "fr", { timeZone: "Asia/Tokyo" }],
    ['"intl": ["currency"]', "number", "fr", { style: "currency", currency: "EUR" }],
    ['"en_US" is no valid locale', "number", "en_US"],
    ["left out Intl.ListFormat", "service", "ListFormat"],
  ];
  for (const [message, name, ...values] of refusals) {
    expect(await engine.run(name as string, ...values)).toMatchObject({ message: expect.stringContaining(message) });
  }
});

test.each([
  [{ locales: "de" }, "is not a list of strings"],
  [{ locales: ["de_DE"] }, '"de_DE" in "stead": { "locales" } is no valid locale'],
  [{ locales: ["qq"] }, "Node.js does not know"],
  [{ intl: ["zones"] }, '"zones" in "stead": { "intl" } is not one of'],
])("the build refuses the settings %j", (stead, message) => {
  const { stderr } = build({ "package.json": JSON.stringify({ type: "module", stead }), "src/index.js": entity("add() { return { text: new Intl.ListFormat().format([]) }; }") });
  expect(stderr).toContain(message);
});

test("the test kit has the zone and the locale of a function on any machine", () => {
  const kit = new URL("../../../dist/testing/index.js", import.meta.url);
  const shown = "console.log(new Date(0).getHours(), new Date(0).toLocaleDateString(), new Intl.NumberFormat().format(1234.5), 'ä'.localeCompare('z'));";
  const env = { ...process.env, TZ: "Asia/Tokyo", LC_ALL: "sv_SE.UTF-8", NO_COLOR: "1", FORCE_COLOR: undefined };
  const printed = execFileSync(process.execPath, ["--input-type=module", "-e", `${shown} await import("${kit}"); ${shown}`], { env, encoding: "utf8" });
  expect(printed).toBe("9 1970-01-01 1\u00a0234,5 1\n0 1/1/1970 1,234.5 -1\n");
});

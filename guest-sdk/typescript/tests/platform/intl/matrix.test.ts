// STEAD_TEST_LOCALES=fr,ja,ar-EG compares further locales, with more calls and the generic names of zones. Each takes some seconds.

import { expect, test } from "vitest";
import { inEngine } from "../harness.js";
import { results } from "./calls.js";
import { matrix, OPTIONS } from "./matrix.js";

const further = process.env["STEAD_TEST_LOCALES"]?.split(",") ?? [];
const BATCH = 200;

test("each call of Intl gives what Node gives, or is refused", { timeout: 3_600_000 }, async () => {
  const locales = ["en-US", "de-DE", ...further];
  const stead = { locales, intl: further.length > 0 ? [...OPTIONS, "shortGeneric"] : OPTIONS };
  const engine = inEngine(new URL("./calls.js", import.meta.url), { "package.json": JSON.stringify({ type: "module", stead }) });
  const calls = matrix(locales, 1500 * locales.length, 1n);
  // The ends of a range do not share a compact word whose plurals differ.
  calls.push(["numberRange", "de-DE", { notation: "compact", compactDisplay: "long" }, 1e6, 2e6]);
  const different = [];
  let refused = 0;
  for (let at = 0; at < calls.length; at += BATCH) {
    const some = calls.slice(at, at + BATCH);
    const { value: found } = (await engine.run("results", some)) as { value: string[] };
    for (const [place, wanted] of results(some).entries()) {
      if (found[place]!.startsWith("refused")) refused++;
      else if (found[place] !== wanted) different.push({ call: some[place], found: found[place], wanted });
    }
  }
  if (further.length > 0) console.log(`${calls.length} calls, ${refused} refused, ${different.length} different`);
  expect(different.slice(0, 10)).toEqual([]);
  expect(refused / calls.length).toBeLessThan(0.12);
});

// `crypto.subtle` and `node:crypto` against Node.

import { constants, createPrivateKey, privateDecrypt, publicEncrypt } from "node:crypto";
import { expect, test } from "vitest";
import { pairs as inNode } from "./crypto-cases.js";
import { sameAsNode } from "./harness.js";
import { outcomeOf } from "./shown.js";

const engine = await sameAsNode(new URL("./crypto-cases.js", import.meta.url));

function inEngine(name: string, ...values: unknown[]): unknown {
  const outcome = engine().run("pairs", name, ...values);
  if ("thrown" in outcome) throw new Error(`${name}: ${outcome.thrown}: ${outcome.message}`);
  return outcome.value;
}

test.each([
  { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" },
  { name: "RSA-PSS", hash: "SHA-512", saltLength: 20 },
  { name: "RSA-OAEP", hash: "SHA-384" },
  { name: "ECDSA", namedCurve: "P-256", hash: "SHA-512" },
  { name: "ECDSA", namedCurve: "P-384", hash: "SHA-1" },
  { name: "ECDSA", namedCurve: "P-521", hash: "SHA-256" },
  { name: "ECDH", namedCurve: "P-256" },
  { name: "ECDH", namedCurve: "P-521" },
  { name: "Ed25519" },
  { name: "X25519" },
])("$name $namedCurve: each side takes what the other has made, and nothing damaged", { timeout: 120_000 }, async (algorithm) => {
  const pairs = [inEngine("makePair", algorithm), await inNode("makePair", algorithm)];
  for (const pair of pairs) {
    expect({ value: inEngine("forms", algorithm, pair) }).toEqual(await outcomeOf(() => inNode("forms", algorithm, pair)));
    expect(await inNode("receive", algorithm, pair, inEngine("send", algorithm, pair))).toEqual([true, true]);
    expect(inEngine("receive", algorithm, pair, await inNode("send", algorithm, pair))).toEqual([true, true]);
  }
  for (const sent of [await inNode("send", algorithm, pairs[0]), ["", ""], ["00".repeat(128), "ff".repeat(64)]]) {
    expect(inEngine("receive", algorithm, pairs[1], sent)).toEqual([false, false]);
  }
  expect(inEngine("damage", algorithm, pairs[1])).toEqual(["DataError"]);
});

test("a block of OAEP must begin with a zero", async () => {
  const algorithm = { name: "RSA-OAEP", hash: "SHA-1" };
  const pair = await inNode("makePair", algorithm);
  const raw = { key: createPrivateKey({ key: Buffer.from(pair[1], "hex"), format: "der", type: "pkcs8" }), padding: constants.RSA_NO_PADDING };
  const changed = (sent: string) => publicEncrypt(raw, privateDecrypt(raw, Buffer.from(sent, "hex")).fill(1, 0, 1)).toString("hex");
  expect(inEngine("receive", algorithm, pair, (await inNode("send", algorithm, pair)).map(changed))).toEqual([false, false]);
});

test("what is lacking says so", () => {
  expect(engine().run("pairs", "lackingFunction")).toMatchObject({ message: expect.stringContaining("crypto.createDiffieHellman is not available") });
  expect(engine().run("pairs", "lackingIv")).toMatchObject({ thrown: "NotSupportedError", message: expect.stringContaining("an IV of 13 bytes") });
});

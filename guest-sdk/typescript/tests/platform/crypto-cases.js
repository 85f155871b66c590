// What `crypto`, `crypto.subtle` and `node:crypto` answer.

import nodeCrypto, * as node from "node:crypto";

const { subtle } = crypto;
const bytes = (count, from = 1) => Uint8Array.from({ length: count }, (_, at) => from + 7 * at);
const hex = (value) => Buffer.from(value).toString("hex");
const HASHES = ["SHA-1", "SHA-256", "SHA-384", "SHA-512"];
const shown = (key) => [key.type, key.extractable, key.usages, { ...key.algorithm }];

/** Node 20 misspells one. */
const nameOf = (error) => error.name.replace("InvalidAccessException", "InvalidAccessError");

/** For each function its result, or the name of its error. */
async function each(cases, describe = nameOf) {
  const found = {};
  for (const [name, run] of Object.entries(cases)) found[name] = await (async () => run())().catch((error) => `throws ${describe(error)}`);
  return found;
}
/** Node may give the code of an earlier error of OpenSSL. */
const withCodes = (cases) => each(cases, (error) => `${error.name} ${error.code?.replace(/^ERR_OSSL.*/, "ERR_OSSL")}`);
const all = (values, run) => Promise.all(values.map(run));
const raw = (key, algorithm, usages = ["encrypt", "decrypt"]) => subtle.importKey("raw", key, algorithm, true, usages);

export const randomValues = () =>
  each({
    uuid: () => /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/.test(crypto.randomUUID()),
    distinct: () => new Set(Array.from({ length: 100 }, () => node.randomUUID())).size,
    part: () => [...new Uint8Array(crypto.getRandomValues(new BigInt64Array(new ArrayBuffer(32), 8, 2)).buffer)].filter((_, at) => at < 8 || at > 23),
    most: () => [1, 2, 3].map(() => new Set(crypto.getRandomValues(new Uint8Array(65_536))).size),
    tooMany: () => crypto.getRandomValues(new Uint8Array(65_537)),
    floats: () => crypto.getRandomValues(new Float32Array(1)),
    view: () => crypto.getRandomValues(new DataView(new ArrayBuffer(1))),
    buffer: () => [Buffer.isBuffer(node.randomBytes(3)), node.randomBytes(200_000).length],
    fill: () => node.randomFillSync(new Uint32Array(4), 1, 2).map((number) => number > 0),
    integers: () => [...new Set(Array.from({ length: 200 }, () => node.randomInt(-1, 3)))].sort(),
    callback: () => new Promise((resolve) => node.randomBytes(5, (error, found) => resolve([error, found.length]))),
    negative: () => node.randomBytes(-1),
    empty: () => node.randomInt(3, 3),
    same: () => [nodeCrypto.webcrypto === crypto, node.subtle === subtle, subtle instanceof SubtleCrypto, String(crypto)],
    made: () => new CryptoKey(),
  });

export const digests = () => all(HASHES, (hash) => all([0, 55, 1000], (count) => subtle.digest(hash.toLowerCase(), bytes(count))));

export const hmacs = () =>
  all(HASHES, async (hash) => {
    const key = await raw(bytes(200), { name: "hmac", hash }, ["verify", "sign"]);
    const mac = await subtle.sign("HMAC", key, bytes(9));
    const made = await subtle.generateKey({ name: "HMAC", hash }, false, ["sign"]);
    return [mac, await all([mac, mac.slice(1), bytes(mac.byteLength)], (it) => subtle.verify("HMAC", key, it, bytes(9))), JSON.stringify(await subtle.exportKey("jwk", key)), shown(made)];
  });

export const aes = () =>
  all([16, 24, 32], (size) =>
    all(
      [
        { name: "AES-CBC", iv: bytes(16) },
        { name: "AES-CTR", counter: bytes(16), length: 64 },
        { name: "AES-CTR", counter: bytes(16).fill(255, 14), length: 11 },
        { name: "AES-GCM", iv: bytes(12) },
        ...[32, 128].map((count) => ({ name: "AES-GCM", iv: bytes(count), additionalData: bytes(5), tagLength: count })),
        { name: "AES-GCM", iv: bytes(16), tagLength: 96 },
      ],
      async (algorithm) => {
        const key = await raw(bytes(size), algorithm.name);
        const sealed = await all([0, 16, 45], (count) => subtle.encrypt(algorithm, key, bytes(count)));
        return [sealed, await all(sealed, (it) => subtle.decrypt(algorithm, key, it)), shown(key), await subtle.exportKey("jwk", key)];
      },
    ),
  );

export async function wrapping() {
  const [key, wrapper] = [await raw(bytes(32), "AES-GCM"), await raw(bytes(16, 9), "AES-KW", ["wrapKey", "unwrapKey"])];
  const unwrapped = async (format) => subtle.unwrapKey(format, await subtle.wrapKey(format, key, wrapper, "AES-KW"), wrapper, "AES-KW", "AES-GCM", true, ["decrypt"]);
  return [await subtle.wrapKey("raw", key, wrapper, "AES-KW"), await all(["raw", "jwk"], async (format) => subtle.exportKey("jwk", await unwrapped(format)))];
}

export const derivations = () =>
  all(HASHES, (hash) =>
    all([{ name: "PBKDF2", iterations: 3 }, { name: "HKDF", info: bytes(4) }], async (more) => {
      const [algorithm, key] = [{ hash, salt: bytes(8), ...more }, await subtle.importKey("raw", bytes(5), more.name, false, ["deriveBits", "deriveKey"])];
      const derived = await all([{ name: "AES-KW", length: 192 }, { name: "HMAC", hash }], (it) => subtle.deriveKey(algorithm, key, it, true, [it.hash ? "sign" : "wrapKey"]));
      return [await subtle.deriveBits(algorithm, key, 800), await all(derived, (it) => subtle.exportKey("jwk", it))];
    }),
  );

export async function mistakes() {
  const [gcm, cbc, mac] = [{ name: "AES-GCM", iv: bytes(12) }, { name: "AES-CBC", iv: bytes(16) }, { name: "HMAC", hash: "SHA-256" }];
  const [key, ec] = [await raw(bytes(16), gcm), { name: "ECDSA", namedCurve: "P-256" }];
  const [pair, other] = await all(["P-256", "P-384"], (namedCurve) => subtle.generateKey({ name: "ECDH", namedCurve }, true, ["deriveBits"]));
  const [secret, jwk] = [await subtle.exportKey("jwk", key), { ...(await subtle.exportKey("jwk", pair.privateKey)), key_ops: undefined }];
  const password = await subtle.importKey("raw", bytes(0), "PBKDF2", false, ["deriveBits"]);
  const derive = (more, length) => subtle.deriveBits({ name: "PBKDF2", hash: "SHA-1", salt: bytes(0), iterations: 1, ...more }, password, length);
  const withJwk = (more) => subtle.importKey("jwk", { ...secret, ...more }, gcm, true, ["encrypt"]);
  const rsa = (more) => subtle.generateKey({ name: "RSA-PSS", hash: "SHA-1", modulusLength: 1024, publicExponent: Uint8Array.of(1, 0, 1), ...more }, true, ["sign"]);
  return each({
    hash: () => subtle.digest("MD5", bytes(1)),
    text: () => subtle.digest("SHA-1", "text"),
    few: () => subtle.digest("SHA-1"),
    operation: () => subtle.sign(gcm, key, bytes(1)),
    noKey: () => subtle.encrypt(gcm, {}, bytes(1)),
    otherKey: () => subtle.encrypt(cbc, key, bytes(1)),
    usage: async () => subtle.encrypt(gcm, await raw(bytes(16), gcm, ["decrypt"]), bytes(1)),
    noIv: () => subtle.encrypt("AES-GCM", key, bytes(1)),
    emptyIv: () => subtle.encrypt({ ...gcm, iv: bytes(0) }, key, bytes(1)),
    shortIv: () => subtle.encrypt({ ...gcm, iv: bytes(8) }, key, bytes(1)),
    tag: () => subtle.encrypt({ ...gcm, tagLength: 24 }, key, bytes(1)),
    forged: () => subtle.decrypt(gcm, key, bytes(40)),
    cutOff: () => subtle.decrypt(gcm, key, bytes(4)),
    padding: async () => subtle.decrypt(cbc, await raw(bytes(16), cbc), bytes(32)),
    noBlock: async () => subtle.decrypt(cbc, await raw(bytes(16), cbc), bytes(0)),
    counter: async () => subtle.encrypt({ name: "AES-CTR", counter: bytes(16), length: 1 }, await raw(bytes(16), "AES-CTR"), bytes(33)),
    keyLength: () => raw(bytes(17), gcm),
    madeLength: () => subtle.generateKey({ name: "AES-GCM", length: 100 }, true, ["encrypt"]),
    noUsage: () => raw(bytes(16), gcm, []),
    wrongUsage: () => raw(bytes(16), gcm, ["sign"]),
    unknownUsage: () => raw(bytes(16), gcm, ["fly"]),
    emptyMac: () => raw(bytes(0), mac, ["sign"]),
    hidden: async () => subtle.exportKey("raw", await subtle.importKey("raw", bytes(16), gcm, false, ["encrypt"])),
    format: () => subtle.exportKey("pem", key),
    secretAsSpki: () => subtle.importKey("spki", bytes(16), gcm, true, ["encrypt"]),
    privateAsSpki: () => subtle.exportKey("spki", pair.privateKey),
    privateAsRaw: () => subtle.exportKey("raw", pair.privateKey),
    ...Object.fromEntries([{ kty: "RSA" }, { alg: "A256GCM" }, { use: "sig" }, { ext: false }, { key_ops: ["decrypt"] }].map((more) => [JSON.stringify(more), () => withJwk(more)])),
    extractable: () => raw(bytes(1), "HKDF", ["deriveBits"]),
    iterations: () => derive({ iterations: 0 }, 8),
    bits: () => derive({}, 9),
    noLength: () => derive({}, null),
    curve: () => subtle.generateKey({ ...ec, namedCurve: "P-192" }, true, ["sign"]),
    onlyPublic: () => subtle.generateKey(ec, true, ["verify"]),
    point: () => raw(bytes(65, 4), ec, ["verify"]),
    jwkCurve: () => subtle.importKey("jwk", jwk, { ...ec, namedCurve: "P-384" }, true, ["sign"]),
    der: () => subtle.importKey("pkcs8", bytes(99), ec, true, ["sign"]),
    kind: async () => subtle.importKey("spki", await subtle.exportKey("spki", pair.publicKey), "Ed25519", true, ["verify"]),
    twoCurves: () => subtle.deriveBits({ name: "ECDH", public: other.publicKey }, pair.privateKey, 8),
    longSecret: () => subtle.deriveBits({ name: "ECDH", public: pair.publicKey }, pair.privateKey, 264),
    smallOrder: async () => subtle.deriveBits({ name: "X25519", public: await raw(new Uint8Array(32), "X25519", []) }, (await subtle.generateKey("X25519", true, ["deriveBits"])).privateKey, 8),
    exponent: () => rsa({ publicExponent: Uint8Array.of(4) }),
    modulus: () => rsa({ modulusLength: 8 }),
    copied: async () => subtle.exportKey("raw", structuredClone(key)),
  });
}

export const nodeHashes = () =>
  "md5 SHA1 sha224 RSA-SHA256 sha-384 sha512 sha512-256 sha3-256 sha3-512 ripemd160".split(" ").map((name) => {
    const [hash, piece] = [node.createHash(name).update("é").update("ff", "hex"), bytes(7001)];
    const early = hash.copy();
    for (let turn = 0; turn < 6; turn++) hash.update(piece.fill(turn, 7000));
    return [hash.digest("base64url"), early.digest(), node.hash(name, "a"), node.createHmac(name, piece).update("a").update(piece).digest("hex")];
  });

export const nodeDerivations = () =>
  withCodes({
    pbkdf2: () => ["sha1", "sha512", "md5"].map((hash) => node.pbkdf2Sync("é", "salt", 2, 70, hash)),
    scrypt: () => node.scryptSync("a", bytes(3), 40, { N: 64, r: 2, parallelization: 3 }),
    hkdf: () => node.hkdfSync("sha256", node.createSecretKey("a"), "", "info", 40),
    later: () => new Promise((resolve) => node.scrypt("a", "b", 8, { cost: 2 }, (...values) => resolve(values))),
    equal: () => [node.timingSafeEqual(bytes(3), bytes(3)), node.timingSafeEqual(bytes(3), bytes(3, 2))],
    written: () => node.createHash("sha1").setEncoding("hex").end("a").read(),
    lengths: () => node.timingSafeEqual(bytes(3), bytes(4)),
    unknown: () => node.createHash("sha7"),
    oddHex: () => node.createHash("md5").update("abc", "hex").digest("hex"),
    digest: () => node.pbkdf2Sync("a", "b", 1, 1, "sha7"),
    rounds: () => node.pbkdf2Sync("a", "b", 0, 1, "sha1"),
    number: () => node.createHash("md5").update(1),
    noKey: () => node.createHmac("sha1", undefined),
    twice: () => [node.createHash("md5")].map((hash) => [hash.digest(), hash.digest()]),
    cost: () => node.scryptSync("a", "b", 1, { N: 3 }),
    memory: () => node.scryptSync("a", "b", 1, { N: 32_768 }),
    long: () => node.hkdfSync("sha1", "a", "b", "c", 5101),
  });

export const nodeCiphers = () =>
  [["aes-128-ecb", 16, 0], ["aes192", 24, 16], ["aes-256-cbc", 32, 16], ["aes-256-ctr", 32, 16], ["aes-256-gcm", 32, 12], ["aes-128-gcm", 16, 16]].map(([name, size, ivSize]) => {
    const [cipher, decipher] = [node.createCipheriv, node.createDecipheriv].map((create) => create(name, bytes(size), ivSize ? bytes(ivSize) : null));
    if (name.endsWith("gcm")) for (const it of [cipher, decipher]) it.setAAD(bytes(3));
    const parts = [...["a", "é".repeat(15), "b", ""].map((text) => cipher.update(text, "utf8", "base64")), cipher.final("base64")];
    if (name.endsWith("gcm")) decipher.setAuthTag(cipher.getAuthTag());
    const sealed = Buffer.from(parts.join(""), "base64");
    return [parts, decipher.update(sealed.subarray(0, 16), undefined, "utf8"), decipher.update(sealed.subarray(16), undefined, "utf8"), decipher.final("utf8")];
  });

export function nodeCipherMistakes() {
  const opened = (name, ivSize, count, prepare = () => {}) => {
    const decipher = node.createDecipheriv(name, bytes(16), bytes(ivSize));
    prepare(decipher);
    return [decipher.update(bytes(count)), decipher.final()];
  };
  return withCodes({
    name: () => opened("aes-1", 16, 16),
    key: () => opened("aes-256-cbc", 16, 16),
    iv: () => opened("aes-128-cbc", 12, 16),
    padding: () => opened("aes-128-cbc", 16, 16),
    length: () => opened("aes-128-cbc", 16, 17),
    unpadded: () => opened("aes-128-cbc", 16, 32, (it) => it.setAutoPadding(false)),
    noTag: () => opened("aes-128-gcm", 12, 5),
    forged: () => opened("aes-128-gcm", 12, 5, (it) => it.setAuthTag(bytes(16))),
    emptyTag: () => opened("aes-128-gcm", 12, 5, (it) => it.setAuthTag(bytes(0))),
    early: () => node.createCipheriv("aes-128-gcm", bytes(16), bytes(12)).getAuthTag(),
  });
}

const USAGES = { "RSA-OAEP": [["encrypt"], ["decrypt"]], ECDH: [[], ["deriveBits"]], X25519: [[], ["deriveBits"]] };
const usagesOf = ({ name }) => USAGES[name] ?? [["verify"], ["sign"]];
const parametersOf = (algorithm) => ({ ...algorithm, publicExponent: Uint8Array.of(1, 0, 1), modulusLength: 1024 + 8 * (algorithm.hash === "SHA-512") * 64, label: bytes(3) });
const pairOf = (algorithm, pair) =>
  all(["spki", "pkcs8"], (format, at) => subtle.importKey(format, Buffer.from(pair[at], "hex"), algorithm, true, usagesOf(algorithm)[at]));

async function makePair(algorithm) {
  const { publicKey, privateKey } = await subtle.generateKey(parametersOf(algorithm), true, usagesOf(algorithm).flat());
  return [hex(await subtle.exportKey("spki", publicKey)), hex(await subtle.exportKey("pkcs8", privateKey))];
}

/** The keys in all their forms. */
async function forms(algorithm, pair) {
  const keys = await pairOf(algorithm, pair);
  const jwks = await all(keys, (key) => subtle.exportKey("jwk", key));
  const again = await all(jwks, async (jwk, at) => hex(await subtle.exportKey(at ? "pkcs8" : "spki", await subtle.importKey("jwk", jwk, algorithm, true, jwk.key_ops))));
  const point = algorithm.name.startsWith("RSA") ? undefined : await subtle.exportKey("raw", keys[0]);
  const objects = keys.map((key) => node.KeyObject.from(key));
  const types = { rsa: [["spki", "pkcs1"], ["pkcs8", "pkcs1"]], ec: [["spki"], ["pkcs8", "sec1"]] }[objects[0].asymmetricKeyType] ?? [["spki"], ["pkcs8"]];
  const written = objects.map((object, at) =>
    types[at].map((type) => {
      const [pem, der, create] = [object.export({ type, format: "pem" }), object.export({ type, format: "der" }), at ? node.createPrivateKey : node.createPublicKey];
      return [pem, create(`note\r\n${pem.replaceAll("\n", "\r\n")}`).equals(object), create({ key: der, type, format: "der" }).equals(object), node.createPublicKey(pem).type];
    }),
  );
  return [keys.map(shown), JSON.stringify(jwks), again, point, written, objects.map((it) => [it.asymmetricKeyDetails, JSON.stringify(it.export({ format: "jwk" }))])];
}

/** Signs or encrypts, with both interfaces, or agrees with itself. */
async function send(algorithm, pair) {
  const [[publicKey, privateKey], given] = [await pairOf(algorithm, pair), parametersOf(algorithm)];
  if (algorithm.name === "RSA-OAEP") return [hex(await subtle.encrypt(given, publicKey, bytes(9))), hex(node.publicEncrypt(node.KeyObject.from(publicKey), bytes(9)))];
  if (privateKey.usages[0] === "deriveBits") {
    return [hex(await subtle.deriveBits({ ...given, public: publicKey }, privateKey, null)), hex(node.diffieHellman({ publicKey: node.KeyObject.from(publicKey), privateKey: node.KeyObject.from(privateKey) }))];
  }
  return [hex(await subtle.sign(given, privateKey, bytes(9))), hex(node.sign(algorithm.hash ?? null, bytes(9), nodeKey(algorithm, privateKey)))];
}

const nodeKey = ({ name }, key) => ({ key: node.KeyObject.from(key), padding: name === "RSA-PSS" ? node.constants.RSA_PKCS1_PSS_PADDING : undefined });

/** Whether it accepts what `send` has made. */
async function receive(algorithm, pair, sent) {
  const [[publicKey, privateKey], given, [one, two]] = [await pairOf(algorithm, pair), parametersOf(algorithm), sent.map((it) => Buffer.from(it, "hex"))];
  if (privateKey.usages[0] === "deriveBits") return (await send(algorithm, pair)).map((it, at) => it === sent[at]);
  if (algorithm.name !== "RSA-OAEP") {
    const viaNode = algorithm.hash ? node.createVerify(algorithm.hash).update(bytes(9)).verify(nodeKey(algorithm, publicKey), two) : node.verify(null, bytes(9), node.KeyObject.from(publicKey), two);
    return [await subtle.verify(given, publicKey, one, bytes(9)), viaNode];
  }
  const opened = await each([() => subtle.decrypt(given, privateKey, one), () => node.privateDecrypt(node.KeyObject.from(privateKey), two)]);
  return Object.values(opened).map((it) => hex(it) === hex(bytes(9)));
}

/** Imports the keys with each of some bytes changed, or cut off there. Returns the names of the errors. */
async function damage(algorithm, pair) {
  const names = new Set();
  for (const [which, format] of ["spki", "pkcs8"].entries()) {
    const der = Buffer.from(pair[which], "hex");
    for (let at = 0; at < der.length; at += at < 40 ? 1 : 23) {
      for (const data of [der.subarray(0, at), der.with(at, 0), der.with(at, der[at] ^ 0x81)]) {
        await subtle.importKey(format, data, algorithm, true, usagesOf(algorithm)[which]).catch((error) => names.add(error.name));
      }
    }
  }
  return [...names];
}

export function nodeAgreement() {
  const [one, other] = [node.createECDH("prime256v1"), node.createECDH("prime256v1")];
  one.setPrivateKey(bytes(31));
  other.generateKeys();
  const { publicKey, privateKey } = node.generateKeyPairSync("ec", { namedCurve: "P-384", privateKeyEncoding: { type: "sec1", format: "pem" } });
  const signature = node.createSign("sha256").update("a").sign({ key: privateKey, dsaEncoding: "ieee-p1363" });
  return [
    [one.getPublicKey("hex", "compressed"), one.getPrivateKey(), one.computeSecret(other.getPublicKey(null, "compressed")).equals(other.computeSecret(one.getPublicKey()))],
    [signature.length, node.verify("sha256", Buffer.from("a"), { key: publicKey, dsaEncoding: "ieee-p1363" }, signature), node.generateKeySync("aes", { length: 192 }).symmetricKeySize],
  ];
}

const STEPS = {
  makePair, forms, send, receive, damage,
  lackingFunction: () => node.createDiffieHellman(512),
  lackingIv: async () => subtle.encrypt({ name: "AES-GCM", iv: bytes(13) }, await raw(bytes(16), "AES-GCM"), bytes(1)),
};

/** With a name, crypto.test.ts runs one step on one side. */
export async function pairs(name, ...values) {
  if (name) return STEPS[name](...values);
  const algorithms = [{ name: "Ed25519" }, { name: "ECDH", namedCurve: "P-384" }, { name: "RSA-OAEP", hash: "SHA-1" }];
  const made = await all(algorithms, (it) => subtle.generateKey(parametersOf(it), false, usagesOf(it).flat()));
  return made.map(({ publicKey, privateKey }) => [shown(publicKey), shown(privateKey)]);
}

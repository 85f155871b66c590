// What a server of the Connect protocols must do, in each protocol and over both versions of HTTP:
// interop_connect.mjs URL DESCRIPTORS

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createFileRegistry, fromBinary } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { Code, ConnectError, createClient } from "@connectrpc/connect";
import {
  compressionGzip,
  createConnectTransport,
  createGrpcTransport,
  createGrpcWebTransport,
} from "@connectrpc/connect-node";

const [baseUrl, descriptors] = process.argv.slice(2);
const files = createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(descriptors)));
const service = files.getService("interop.v1.Mirror");

const transports = { grpc: createGrpcTransport({ baseUrl }) };
for (const httpVersion of ["1.1", "2"]) {
  for (const useBinaryFormat of [true, false]) {
    const codec = useBinaryFormat ? "proto" : "json";
    const options = { baseUrl, httpVersion, useBinaryFormat };
    transports[`connect ${codec} ${httpVersion}`] = createConnectTransport(options);
    transports[`connect GET ${codec} ${httpVersion}`] = createConnectTransport({ ...options, useHttpGet: true });
  }
  transports[`connect gzip ${httpVersion}`] = createConnectTransport({
    baseUrl,
    httpVersion,
    sendCompression: compressionGzip,
    compressMinBytes: 1,
  });
  transports[`grpc-web ${httpVersion}`] = createGrpcWebTransport({ baseUrl, httpVersion });
}

const wish = {
  id: "ada",
  headers: [
    { name: "x-header", value: "one" },
    { name: "x-header", value: "two" },
    { name: "x-header-bin", value: "AAEC" },
  ],
  trailers: [{ name: "x-trailer", value: "last" }],
};
const failure = { code: Code.ResourceExhausted, message: "no more \u263a" };

async function* all(...requests) {
  yield* requests;
}

async function read(answers) {
  const read = [];
  for await (const answer of answers) read.push(answer);
  return read;
}

async function fails(code, promise) {
  const error = await promise.then(
    (answer) => assert.fail(`expected ${Code[code]}, not ${JSON.stringify(answer)}`),
    (error) => ConnectError.from(error),
  );
  assert.equal(Code[error.code], Code[code], error.message);
  return error;
}

// Collects what the server adds to its answer.
function added() {
  const seen = {};
  return {
    options: { onHeader: (headers) => (seen.headers = headers), onTrailer: (trailers) => (seen.trailers = trailers) },
    check() {
      assert.equal(seen.headers.get("x-header"), "one, two");
      assert.equal(seen.headers.get("x-header-bin"), "AAEC");
      assert.equal(seen.trailers.get("x-trailer"), "last");
    },
  };
}

function checkMetadata(error) {
  assert.equal(error.metadata.get("x-header"), "one, two");
  assert.equal(error.metadata.get("x-trailer"), "last");
  assert.equal(error.rawMessage, failure.message);
}

const get = (seen, name) => seen.metadata.find((entry) => entry.name === name)?.value;

for (const [name, transport] of Object.entries(transports)) {
  const started = performance.now();
  const mirror = createClient(service, transport);
  const timeoutMs = 90_000;
  try {
    // Unary calls: metadata both ways, deadlines, errors.
    const unary = added();
    const headers = { "x-asked": "yes" };
    const seen = await mirror.look(wish, { ...unary.options, timeoutMs, headers });
    unary.check();
    assert.equal(get(seen, "x-asked"), "yes");
    assert.ok(seen.timeoutMs >= timeoutMs - (performance.now() - started) - 10 && seen.timeoutMs <= timeoutMs, `${seen.timeoutMs}`);
    assert.equal((await mirror.look({})).timeoutMs, undefined);
    assert.equal(get(seen, "stead-query")?.includes("connect=v1"), name.includes("GET") || undefined);
    checkMetadata(await fails(failure.code, mirror.look({ ...wish, failure }, { timeoutMs })));
    await fails(Code.DeadlineExceeded, mirror.look({ sleepMs: 5_000n }, { timeoutMs: 50 }));

    // A streamed answer.
    const listed = added();
    assert.equal((await read(mirror.list({ ...wish, answers: 3 }, { ...listed.options, timeoutMs }))).length, 3);
    listed.check();
    const received = [];
    const broken = (async () => {
      for await (const answer of mirror.list({ answers: 2, failure }, { timeoutMs })) received.push(answer);
    })();
    assert.equal((await fails(failure.code, broken)).rawMessage, failure.message);
    assert.equal(received.length, 2);
    checkMetadata(await fails(failure.code, read(mirror.list({ ...wish, failure }, { timeoutMs }))));
    await fails(Code.DeadlineExceeded, read(mirror.list({ answers: 1, sleepMs: 5_000n }, { timeoutMs: 50 })));

    // Streamed requests need a protocol that can.
    if (name.startsWith("grpc-web")) {
      await fails(Code.Unimplemented, mirror.gather(all(wish), { timeoutMs }));
    } else if (name.endsWith("1.1")) {
      await fails(Code.Unimplemented, read(mirror.talk(all(wish), { timeoutMs })));
    } else {
      const gathered = added();
      const sum = await mirror.gather(all({}, {}, wish), { ...gathered.options, timeoutMs });
      gathered.check();
      assert.equal(sum.requests, 3);
      assert.equal((await mirror.gather(all(), { timeoutMs })).requests, 0);
      checkMetadata(await fails(failure.code, mirror.gather(all({ ...wish, failure }), { timeoutMs })));
      const talked = added();
      assert.equal((await read(mirror.talk(all(wish, {}, {}), { ...talked.options, timeoutMs }))).length, 3);
      talked.check();
      assert.deepEqual(await read(mirror.talk(all(), { timeoutMs })), []);
      checkMetadata(await fails(failure.code, read(mirror.talk(all({ ...wish, failure }), { timeoutMs }))));
    }

    // The connection still works after all these refusals.
    assert.equal((await mirror.look({}, { timeoutMs })).requests, 1);
  } catch (error) {
    throw new Error(`${name}: ${error.message}`, { cause: error });
  }
  console.log(`${name} ${((performance.now() - started) / 1000).toFixed(2)} s`);
}

// What the client above never sends.
const post = (path, headers, body) =>
  fetch(`${baseUrl}/interop.v1.${path}`, { method: "POST", headers, body, signal: AbortSignal.timeout(90_000) });
const enveloped = (flags, text) => {
  const body = new TextEncoder().encode(text);
  return new Uint8Array([flags, 0, 0, 0, body.length, ...body]);
};
const joined = (...parts) => new Uint8Array(parts.flatMap((part) => [...part]));
const json = { "content-type": "application/json", "connect-protocol-version": "1" };
const streamed = { "content-type": "application/connect+json", "connect-protocol-version": "1" };

for (const [what, path, headers, body, status, code] of [
  ["an unknown method", "Mirror/Nope", json, "{}", 404, "unimplemented"],
  ["an unknown service", "Nope/Look", json, "{}", 404, "unimplemented"],
  ["an unknown version", "Mirror/Look", { ...json, "connect-protocol-version": "9" }, "{}", 400, "invalid_argument"],
  ["an unknown compression", "Mirror/Look", { ...json, "content-encoding": "zstd" }, "{}", 415, "unimplemented"],
  ["a malformed message", "Mirror/Look", json, "{", 400, "invalid_argument"],
  ["a malformed timeout", "Mirror/Look", { ...json, "connect-timeout-ms": "x" }, "{}", 400, "invalid_argument"],
]) {
  const answer = await post(path, headers, body);
  assert.deepEqual([answer.status, (await answer.json()).code], [status, code], what);
}

for (const [what, headers, body, code] of [
  ["no message", streamed, new Uint8Array(), "unimplemented"],
  ["two messages", streamed, joined(enveloped(0, "{}"), enveloped(0, "{}")), "unimplemented"],
  ["a compressed message without an encoding", streamed, enveloped(1, "{}"), "internal"],
  ["an unknown encoding", { ...streamed, "connect-content-encoding": "zstd" }, enveloped(1, "{}"), "unimplemented"],
]) {
  const answer = await post("Mirror/List", headers, body);
  const end = new Uint8Array(await answer.arrayBuffer());
  assert.deepEqual([answer.status, end[0]], [200, 2], what);
  assert.equal(JSON.parse(new TextDecoder().decode(end.slice(5))).error.code, code, what);
}
console.log("ok");
process.exit(0);

// gRPC's interoperability cases with @grpc/grpc-js: interop_grpc.mjs URL DESCRIPTORS

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { create, createFileRegistry, fromBinary, toBinary } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import grpc from "@grpc/grpc-js";

const [url, descriptors] = process.argv.slice(2);
const files = createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(descriptors)));
const service = files.getService("grpc.testing.TestService");
const client = new grpc.Client(new URL(url).host, grpc.credentials.createInsecure());
const payload = (size) => ({ body: new Uint8Array(size) });
const INITIAL = "x-grpc-test-echo-initial";
const TRAILING = "x-grpc-test-echo-trailing-bin";

function echoed() {
  const metadata = new grpc.Metadata();
  metadata.set(INITIAL, "test_initial_metadata_value");
  metadata.set(TRAILING, Buffer.from([0xab, 0xab, 0xab]));
  return metadata;
}

// Sends the requests, and returns what came of the call.
function call(name, requests, { metadata = new grpc.Metadata(), timeout = 90_000 } = {}) {
  const method = service.methods.find((method) => method.name === name);
  const path = `/${service.typeName}/${name}`;
  const write = (request) => Buffer.from(toBinary(method.input, create(method.input, request)));
  const read = (bytes) => fromBinary(method.output, bytes);
  const options = { deadline: Date.now() + timeout };
  return new Promise((resolve) => {
    const ended = { answers: [] };
    const done = (error, answer) => {
      if (error) ended.error = error;
      if (answer) ended.answers.push(answer);
    };
    const [request] = requests;
    const running = {
      unary: () => client.makeUnaryRequest(path, write, read, request, metadata, options, done),
      client_streaming: () => client.makeClientStreamRequest(path, write, read, metadata, options, done),
      server_streaming: () => client.makeServerStreamRequest(path, write, read, request, metadata, options),
      bidi_streaming: () => client.makeBidiStreamRequest(path, write, read, metadata, options),
    }[method.methodKind]();
    if (method.methodKind.endsWith("r_streaming") || method.methodKind === "bidi_streaming") {
      running.on("data", (answer) => ended.answers.push(answer));
      running.on("error", (error) => (ended.error = error));
    }
    running.on("metadata", (headers) => (ended.headers = headers));
    running.on("status", (status) => resolve({ ...ended, status }));
    if (method.methodKind === "client_streaming" || method.methodKind === "bidi_streaming") {
      requests.forEach((request) => running.write(request));
      running.end();
    }
  });
}

const sizes = (ended) => ended.answers.map((answer) => answer.payload.body.length);
const outputs = (...sizes) => ({ responseParameters: sizes.map((size) => ({ size })) });

const cases = {
  async empty_unary() {
    assert.equal((await call("EmptyCall", [{}])).status.code, 0);
  },
  async large_unary() {
    const ended = await call("UnaryCall", [{ responseSize: 314159, payload: payload(271828) }]);
    assert.equal(ended.status.code, 0);
  },
  async client_streaming() {
    const requests = [27182, 8, 1828, 45904].map((size) => ({ payload: payload(size) }));
    assert.equal((await call("StreamingInputCall", requests)).status.code, 0);
  },
  async server_streaming() {
    const ended = await call("StreamingOutputCall", [outputs(31415, 9, 2653, 58979)]);
    assert.deepEqual(sizes(ended), [31415, 9, 2653, 58979]);
  },
  async full_duplex() {
    const requests = [outputs(31415), outputs(9, 2653), outputs(58979)];
    assert.deepEqual(sizes(await call("FullDuplexCall", requests)), [31415, 9, 2653, 58979]);
  },
  async empty_stream() {
    const ended = await call("FullDuplexCall", []);
    assert.deepEqual([ended.status.code, sizes(ended)], [0, []]);
  },
  async custom_metadata() {
    const responseStatus = { code: 2, message: "failed" };
    for (const [name, request, code] of [
      ["UnaryCall", { responseSize: 10 }, 0],
      ["UnaryCall", { responseStatus }, 2],
      ["FullDuplexCall", outputs(10), 0],
    ]) {
      const ended = await call(name, [request], { metadata: echoed() });
      assert.equal(ended.status.code, code);
      assert.deepEqual(ended.headers.get(INITIAL), ["test_initial_metadata_value"]);
      assert.deepEqual(ended.status.metadata.get(TRAILING), [Buffer.from([0xab, 0xab, 0xab])]);
    }
  },
  async status_code_and_message() {
    const responseStatus = { code: 2, message: "\t\ntest \u263a \u{1f608}\t\n" };
    for (const name of ["UnaryCall", "FullDuplexCall"]) {
      const { status } = await call(name, [{ responseStatus }]);
      assert.deepEqual([status.code, status.details], [2, responseStatus.message]);
    }
  },
  async timeout_on_sleeping_server() {
    const slow = { responseParameters: [{ size: 1, intervalUs: 5_000_000 }] };
    assert.equal((await call("FullDuplexCall", [slow], { timeout: 50 })).status.code, 4);
  },
  async many_small_messages() {
    const requests = Array(10_000).fill({ payload: payload(1) });
    const ended = await call("StreamingInputCall", requests, { timeout: 60_000 });
    assert.equal(ended.status.code, 0, ended.status.details);
  },
};

for (const [name, run] of Object.entries(cases)) {
  const started = performance.now();
  await run().catch((error) => {
    throw new Error(`${name}: ${error.message}`, { cause: error });
  });
  console.log(`${name} ${((performance.now() - started) / 1000).toFixed(2)} s`);
}
client.close();
console.log("ok");

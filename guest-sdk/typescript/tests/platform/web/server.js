// What the cases of requests.js talk to: as a stand-in of the test kit, and as a server on this machine.

import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";

function* endless() {
  for (;;) yield "x".repeat(1000);
}

export function respond(url, { method, headers, body }) {
  const { pathname, searchParams } = new URL(url);
  if (pathname === "/redirect") return { status: Number(searchParams.get("status")), headers: { location: searchParams.get("to") } };
  if (pathname === "/empty") return { status: 204, headers: { "set-cookie": "a=1" } };
  if (pathname === "/gzip") return { headers: { "content-encoding": "gzip" }, body: new Uint8Array(gzipSync("packed")) };
  if (pathname === "/endless") return { body: endless() };
  const shown = ["accept", "authorization", "cookie", "content-type"].map((wanted) => headers.find(({ name }) => name === wanted)?.value);
  return { body: JSON.stringify([method, ...shown, Buffer.from(body).toString()]) };
}

export async function listen() {
  const server = createServer(async (request, response) => {
    const headers = Object.entries(request.headers).map(([name, value]) => ({ name, value }));
    const { status = 200, headers: given, body } = respond(`http://server${request.url}`, { method: request.method, headers, body: await buffer(request) });
    response.writeHead(status, given);
    if (body?.next) Readable.from(body).pipe(response);
    else response.end(body);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { origin: `http://127.0.0.1:${server.address().port}`, close: () => server.close().closeAllConnections() };
}

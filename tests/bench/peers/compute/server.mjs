// The workloads in Node.js, at the paths that Stead gives them.

import { createServer } from "node:http";
import * as work from "./work.mjs";

const methods = Object.entries({ nothing: () => 1, ...work }).filter(([, it]) => typeof it === "function");
const routes = new Map(methods.map(([name, run]) => [`/compute.Work/${name[0].toUpperCase()}${name.slice(1)}`, run]));

const server = createServer((request, response) => {
  /** @type {Buffer[]} */
  const chunks = [];
  request.on("data", (chunk) => chunks.push(chunk));
  request.on("end", () => {
    const run = routes.get(request.url ?? "");
    if (!run) return response.writeHead(404, { "content-length": 0 }).end();
    // Stead parses the request too.
    JSON.parse(Buffer.concat(chunks).toString());
    const text = JSON.stringify({ value: run() });
    response.writeHead(200, { "content-type": "application/json", "content-length": text.length }).end(text);
  });
});
server.listen(0, "127.0.0.1", () => console.log(`${server.address().port} Node.js ${process.versions.node}`));

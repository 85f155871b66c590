// sample: entry
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { WebStandardStreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/webStandardStreamableHttp.js";
import { http, type HttpContext } from "@stead/sdk/http";
import { z } from "zod";
import counter from "./counter.js";
import { Counter } from "./gen/counter.js";

const inputSchema = { id: z.string(), amount: z.number().int().min(0) };

async function respond(request: Request, ctx: HttpContext): Promise<Response> {
  // A GET would open a stream on which a server without sessions sends nothing.
  if (request.method !== "POST") return new Response(null, { status: 405, headers: { allow: "POST" } });
  const server = new McpServer({ name: "counters", version: "1" });
  server.registerTool("add", { description: "Adds to a counter", inputSchema }, async (input) => {
    const { value } = await ctx.call(Counter.add(input));
    return { content: [{ type: "text", text: String(value) }] };
  });
  const transport = new WebStandardStreamableHTTPServerTransport({ enableJsonResponse: true });
  await server.connect(transport);
  return transport.handleRequest(request);
}

export default [http({ fetch: respond }, { prefix: "/mcp" }), counter];
// sample: end

// `node:stream/consumers`

import { Buffer } from "./buffer-class.js";

type Chunks = AsyncIterable<string | Uint8Array>;

export async function buffer(source: Chunks): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of source) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

export const arrayBuffer = async (source: Chunks): Promise<ArrayBufferLike> => (await buffer(source)).buffer;
export const blob = async (source: Chunks): Promise<Blob> => new Blob([new Uint8Array(await buffer(source))]);
export const text = async (source: Chunks): Promise<string> => new TextDecoder().decode(await buffer(source));
export const json = async (source: Chunks): Promise<unknown> => JSON.parse(await text(source));

export default { arrayBuffer, blob, buffer, json, text };

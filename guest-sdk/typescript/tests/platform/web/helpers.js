/** The result, or the name of the error. */
export function attempt(run) {
  const failed = (error) => ({ threw: error?.name ?? error });
  try {
    const result = run();
    return result instanceof Promise ? result.catch(failed) : result;
  } catch (error) {
    return failed(error);
  }
}

export async function collect(stream) {
  const chunks = [];
  for await (const chunk of stream) chunks.push(chunk);
  return chunks;
}

export function streamOf(...chunks) {
  return new ReadableStream({
    pull: (controller) => (chunks.length > 0 ? controller.enqueue(chunks.shift()) : controller.close()),
  });
}

/** Numbers below a limit, the same in every run. */
export function seeded(seed) {
  return (limit) => ((seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0) >>> 8) % limit;
}

export const bytes = (...values) => new Uint8Array(values);
export const encoded = (text) => new TextEncoder().encode(text);

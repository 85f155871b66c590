// Runs a case, and writes its result so that two engines can be compared. This runs on both sides.

export async function outcomeOf(run) {
  try {
    return { value: shown(await run()) };
  } catch (error) {
    return { thrown: error?.name ?? shown(error), message: String(error?.message) };
  }
}

/** As JSON can carry it. */
function shown(value) {
  if (value === null || typeof value === "string" || typeof value === "boolean") return value;
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0) ? value : { number: Object.is(value, -0) ? "-0" : String(value) };
  if (typeof value === "function") return { function: true };
  if (typeof value !== "object") return { [typeof value]: String(value) };
  if (Array.isArray(value)) return Array.from(value, shown);
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  if (value instanceof Error) return { error: value.name };
  if (value instanceof Date) return { date: shown(value.getTime()) };
  if (value instanceof RegExp) return { [kind]: String(value) };
  if (value instanceof Map || value instanceof Set) return { [kind]: shown([...value]) };
  if (value instanceof ArrayBuffer) return { [kind]: new Uint8Array(value).join() };
  if (ArrayBuffer.isView(value)) return { [kind]: new Uint8Array(value.buffer, value.byteOffset, value.byteLength).join() };
  const fields = Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, shown(inner)]));
  return kind === "Object" ? fields : { [kind]: fields };
}

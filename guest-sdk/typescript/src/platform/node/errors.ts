// Errors with the codes that Node.js gives them. Packages test these codes, and rarely the messages.

export function coded<E extends Error>(Kind: new (message: string) => E, code: string, message: string): E & { code: string } {
  return Object.assign(new Kind(message), { code });
}

export function wrongType(name: string, expected: string, value: unknown): TypeError {
  const found = value === null || value === undefined ? String(value) : `type ${typeof value}`;
  return coded(TypeError, "ERR_INVALID_ARG_TYPE", `The "${name}" argument must be ${expected}. Received ${found}`);
}

export function outOfRange(name: string, range: string, value: unknown): RangeError {
  return coded(RangeError, "ERR_OUT_OF_RANGE", `The value of "${name}" is out of range. It must be ${range}. Received ${String(value)}`);
}

export function requireFunction(value: unknown, name: string): void {
  if (typeof value !== "function") throw wrongType(name, "of type function", value);
}

export function aborted(signal: AbortSignal): Error {
  return Object.assign(new Error("The operation was aborted", { cause: signal.reason }), { code: "ABORT_ERR", name: "AbortError" });
}

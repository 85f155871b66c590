// Checks what clients send.

import { truncates } from "bcryptjs";
import type { Context } from "hono";
import { invalid } from "../problem.js";

/** It returns the value to store, or throws. */
type Check<T> = (value: unknown, name: string) => T;

export function text(lengthMax: number, form = /^[^\0]*$/): Check<string> {
  return (value, name) => {
    if (value === undefined || value === null || (typeof value === "string" && !value.trim())) throw invalid(name, "can't be blank");
    if (typeof value === "string" && value.length > lengthMax) throw invalid(name, `is too long (maximum is ${lengthMax} characters)`);
    if (typeof value !== "string" || !form.test(value)) throw invalid(name);
    return value;
  };
}

export const optional = <T>(check: Check<T>): Check<T | undefined> => (value, name) => (value === undefined ? undefined : check(value, name));

/** Null and the empty text both clear such a field. */
export const clearable = (check: Check<string>) => optional((value, name) => (value === null || value === "" ? "" : check(value, name)));

export const username = text(64, /^[\p{L}\p{N}_][\p{L}\p{M}\p{N}_.-]*$/u);
export const email = text(254, /^[^\s@\0]+@[^\s@\0]+$/);

export const password: Check<string> = (value, name) => {
  const given = text(72)(value, name);
  if (given.length < 8) throw invalid(name, "is too short (minimum is 8 characters)");
  if (truncates(given)) throw invalid(name, "is too long (maximum is 72 bytes)");
  return given;
};

export const tagList = optional((value, name) => {
  if (!Array.isArray(value) || value.length > 20) throw invalid(name, "must be a list of at most 20 tags");
  return { names: [...new Set(value.map((tag) => text(64)(tag, name)))].sort() };
});

/** The checked fields of a body like `{"user": {..}}`. */
export async function bodyOf<T>(c: Context, root: string, checks: { [K in keyof T]: Check<T[K]> }): Promise<T> {
  const fields = (await c.req.json().catch(() => undefined))?.[root];
  if (typeof fields !== "object" || fields === null) throw invalid(root, "is missing");
  return Object.fromEntries(Object.entries<Check<unknown>>(checks).map(([name, check]) => [name, check(fields[name], name)])) as T;
}

export function pageOf(c: Context) {
  const number = (name: string, fallback: number, min: number, max: number) => {
    const given = Number(c.req.query(name) || fallback);
    if (!Number.isInteger(given) || given < min || given > max) throw invalid(name, `must be ${min} to ${max}`);
    return given;
  };
  return { limit: number("limit", 20, 1, 100), offset: number("offset", 0, 0, 10_000) };
}

// Reads options as ECMA-402 does.

export type Options = Record<string, unknown>;

export function optionsOf(given: unknown): Options {
  if (given === null) throw new TypeError("the options are null");
  return given === undefined ? Object.create(null) : Object(given);
}

/** The newer services take nothing but an object. */
export function strictOptionsOf(given: unknown): Options {
  if (given !== undefined && Object(given) !== given) throw new TypeError("the options are no object");
  return optionsOf(given);
}

export function text(options: Options, name: string): string | undefined {
  const value = options[name];
  return value === undefined ? undefined : `${value}`;
}

export function choice<const T extends string>(options: Options, name: string, allowed: readonly T[]): T | undefined {
  const value = text(options, name) as T | undefined;
  if (value === undefined || allowed.includes(value)) return value;
  throw new RangeError(`the option ${name} is "${value}", not one of ${allowed.join(", ")}`);
}

export function flag(options: Options, name: string): boolean | undefined {
  const value = options[name];
  return value === undefined ? undefined : Boolean(value);
}

export function integer(options: Options, name: string, least: number, most: number): number | undefined {
  const given = options[name];
  if (given === undefined) return undefined;
  const value = +(given as number);
  if (value >= least && value <= most) return Math.floor(value);
  throw new RangeError(`the option ${name} is ${value}, not between ${least} and ${most}`);
}

/** A calendar, a collation or a numbering system. */
export function identifier(options: Options, name: string): string | undefined {
  const value = text(options, name);
  if (value === undefined || /^[a-z\d]{3,8}(-[a-z\d]{3,8})*$/i.test(value)) return value?.toLowerCase();
  throw new RangeError(`the option ${name} is "${value}", which is no valid name`);
}

export function withoutUndefined(object: Options): Options {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined));
}

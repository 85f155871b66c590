// Keeps the secrets that were read from `env` out of the log. In the code, they look like settings.

/** A shorter value would also match harmless text. */
const CHARACTERS_MIN = 8;

/** The names of secrets, by the ways in which their values are written. */
let names: Map<string, string> | undefined;

export function maskSecret(name: string, value: string): void {
  if (value.length < CHARACTERS_MIN || names?.has(value)) return;
  const all = new Map(names).set(value, name).set(JSON.stringify(value).slice(1, -1), name);
  // One secret may contain another.
  names = new Map([...all].sort(([one], [other]) => other.length - one.length));
}

export function masked(text: string): string {
  if (!names) return text;
  for (const [value, name] of names) text = text.replaceAll(value, () => `[secret ${name}]`);
  return text;
}

// A handler's `env`: its context, with the settings and granted secrets as further properties, as in a Worker.
//
// A deploy or an operator may change them while the instance lives, so a proxy asks for each one when it is read.
// Unlike in a Worker, secrets are not enumerable: a program that logs or returns its context must not expose them.

import { SETTING } from "../../call.js";
import type { ActionContext } from "../../context.js";
import { maskSecret } from "../../guest/masks.js";
import { hasHost, host } from "../../host.js";
import { CLONE, INSPECT } from "../web/idl.js";

type Key = string | symbol;

/** Code may take a name from a request. */
const REPORTED_MAX = 64;
const NAME_SHOWN_MAX = 128;

/** The secrets in `needs`. They must not read as undefined even if a deploy was forced without them. */
const declared = new Set<string>();
const reported = new Set<string>();
const checkedMembers = new Set<string>();
let hasReportedListing = false;

export function declareSecrets(names: readonly string[]): void {
  for (const name of names) declared.add(name);
}

function secretNames(): string[] {
  return [...host().secretNames(), ...declared];
}

function settingsOf(context: ActionContext): Map<string, string> {
  const settings = new Map<string, string>();
  for (const { name, value } of context["command_"].metadata) {
    if (name.startsWith(SETTING)) settings.set(name.slice(SETTING.length), value);
  }
  return settings;
}

/** The SDK's own fields are named like `effects_`. */
const isOfSdk = (key: Key): boolean => typeof key === "string" && /^[a-z]\w*_$/.test(key);

/** Whether a key could name a binding. `await` asks every object for `then`, and JSON for `toJSON`. */
export function isName(key: Key): key is string {
  return typeof key === "string" && key !== "then" && key !== "toJSON";
}

function bindingNames(context: ActionContext): string[] {
  return [...new Set([...settingsOf(context).keys(), ...secretNames()])];
}

/** The bindings that a copy or a loop gets. `target` has the properties that code has assigned. */
export function listedNames(context: ActionContext, target: object): string[] {
  const secrets = new Set(secretNames().filter((name) => !(name in target)));
  const [example] = secrets;
  if (example !== undefined && !hasReportedListing) {
    hasReportedListing = true;
    console.warn(
      `code copies or lists env, which leaves out the secrets ${[...secrets].join(", ")}: they are undefined in a copy, so compare no key with them there; if the copy needs one, write { ...env, ${example}: env.${example} }`,
    );
  }
  return [...settingsOf(context).keys()].filter((name) => !secrets.has(name) && !(name in target));
}

/** Throws for a secret without a value: a guard would find undefined equal to a missing header. */
export function readBinding(context: ActionContext, name: string): string | undefined {
  if (secretNames().includes(name)) {
    const secret = context.secret(name);
    maskSecret(name, secret);
    return secret;
  }
  const setting = settingsOf(context).get(name);
  if (setting === undefined && !isOfSdk(name)) reportUnknown(name.slice(0, NAME_SHOWN_MAX));
  return setting;
}

function reportUnknown(name: string): void {
  if (reported.has(name) || reported.size === REPORTED_MAX) return;
  reported.add(name);
  const shown = /^\w+$/.test(name) ? `env.${name}` : `env[${JSON.stringify(name)}]`;
  console.warn(
    `${shown} is undefined, because the module has no such setting or granted secret; if the code needs it, add it to stead.project.toml`,
  );
}

/** Only the first read of each member pays for the check. */
function reportShadowed(context: ActionContext, key: Key): void {
  if (!isName(key) || checkedMembers.has(key) || Object.hasOwn(context, key) || !hasHost()) return;
  checkedMembers.add(key);
  if (isOfSdk(key) || !bindingNames(context).includes(key)) return;
  const kind = secretNames().includes(key) ? "secret" : "setting";
  console.warn(`env.${key} is a member of the context, and not the ${kind} of that name; use env.${kind}("${key}")`);
}

/** An accessor, so that `in` reads no secret. */
export function describeBinding(context: ActionContext, key: Key): PropertyDescriptor | undefined {
  if (!isName(key) || !bindingNames(context).includes(key)) return undefined;
  return {
    enumerable: !secretNames().includes(key),
    configurable: true,
    get: () => readBinding(context, key),
    set(this: object, value: unknown) {
      Object.defineProperty(this, key, { value, writable: true, enumerable: true, configurable: true });
    },
  };
}

/** Makes the console show an `env` as the names of its bindings. */
export function showAsNames<E extends object>(env: E, contextOf: (env: E) => ActionContext): E {
  function inspect(this: E): string {
    return `env { ${bindingNames(contextOf(this)).join(", ")} }`;
  }
  const hidden = (value: unknown): PropertyDescriptor => ({ value, writable: true, configurable: true });
  return Object.defineProperties(env, { [INSPECT]: hidden(inspect), [CLONE]: hidden(null) });
}

/** A member of the context wins over a binding of its name. */
export const WITH_BINDINGS: ProxyHandler<ActionContext> = {
  get(context, key) {
    if (!(key in context)) return isName(key) ? readBinding(context, key) : undefined;
    reportShadowed(context, key);
    return context[key as keyof ActionContext];
  },
  set(context, key, value, receiver) {
    // A framework may make objects that inherit from `env`.
    const isEnv = Object.getPrototypeOf(receiver) === Object.getPrototypeOf(context);
    return Reflect.set(context, key, value, isEnv ? context : receiver);
  },
  has: (context, key) => key in context || describeBinding(context, key) !== undefined,
  ownKeys(context) {
    const own = Reflect.ownKeys(context).filter((key) => !isOfSdk(key));
    return [...own, ...listedNames(context, context)];
  },
  getOwnPropertyDescriptor(context, key) {
    return key in context ? Reflect.getOwnPropertyDescriptor(context, key) : describeBinding(context, key);
  },
};

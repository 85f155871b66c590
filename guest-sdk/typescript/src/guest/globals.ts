// Puts the parts of the platform that the build has chosen into the global object.

/** The globals of a module, and what loads it. */
type Part = readonly [globals: readonly string[], load: () => Record<string, unknown>];

export function provide(parts: readonly Part[]): void {
  // A part may need the globals of another one while it is loaded.
  for (const [names, load] of parts) {
    for (const name of names) defineGetter(name, () => load()[name]);
  }
  for (const [names, load] of parts) {
    const exported = load();
    for (const name of names) define(name, named(exported[name], name));
  }
}

/** For the globals to which no code seemed to refer: to find them undefined would be a silent difference. */
export function withhold(names: string): void {
  for (const name of names.split(" ").filter(Boolean)) {
    defineGetter(name, () => {
      throw new ReferenceError(`the build has left out ${name}, because no code names it; write \`globalThis.${name};\` in any of your files`);
    });
  }
}

function define(name: string, value: unknown): void {
  Object.defineProperty(globalThis, name, { value, writable: true, configurable: true });
}

/** A global of the engine stays: a part that extends it reads it while it is loaded. */
function defineGetter(name: string, get: () => unknown): void {
  if (name in globalThis) return;
  Object.defineProperty(globalThis, name, { get, set: (value) => define(name, value), configurable: true });
}

/** The bundler has renamed a class that has the name of a global. */
function named(value: unknown, name: string): unknown {
  if (typeof value === "function") Reflect.defineProperty(value, "name", { value: name });
  return value;
}

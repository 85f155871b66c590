import { engine } from "../../guest/engine.js";
import { expose, isObject, required, scalars } from "./idl.js";
import { byName, iterable, type Pair, pairsOf, withOnly } from "./pairs.js";
import { formText } from "./percent.js";

/** Makes parameters show the query of a URL, and tells the URL of their changes. */
export let follow: (parameters: URLSearchParams, query: string, changed: () => void) => void;

export class URLSearchParams {
  #list: Pair[];
  #changed: (() => void) | undefined;

  static {
    iterable(this, "URLSearchParams", (owner) => owner.#list);
    follow = (parameters, query, changed) => {
      parameters.#list = engine.parseForm(query);
      parameters.#changed = changed;
    };
  }

  constructor(init: string | object = "") {
    if (!isObject(init)) {
      const text = `${init}`;
      this.#list = engine.parseForm(text[0] === "?" ? text.slice(1) : text);
      return;
    }
    const list = pairsOf(init, "URLSearchParams").map(([name, value]): Pair => [scalars(name), scalars(value)]);
    // Two keys of an object can be the same once they are well formed.
    this.#list = Symbol.iterator in init ? list : [...new Map(list)];
  }

  get size(): number {
    return this.#list.length;
  }

  append(name: string, value: string): void {
    required(arguments.length, 2, "URLSearchParams.append");
    this.#list.push([scalars(name), scalars(value)]);
    this.#changed?.();
  }

  delete(name: string, value: string | undefined = undefined): void {
    required(arguments.length, 1, "URLSearchParams.delete");
    const matches = matching(name, value);
    this.#list = this.#list.filter((pair) => !matches(pair));
    this.#changed?.();
  }

  get(name: string): string | null {
    required(arguments.length, 1, "URLSearchParams.get");
    return this.#list.find(matching(name))?.[1] ?? null;
  }

  getAll(name: string): string[] {
    required(arguments.length, 1, "URLSearchParams.getAll");
    return this.#list.filter(matching(name)).map(([, value]) => value);
  }

  has(name: string, value: string | undefined = undefined): boolean {
    required(arguments.length, 1, "URLSearchParams.has");
    return this.#list.some(matching(name, value));
  }

  set(name: string, value: string): void {
    required(arguments.length, 2, "URLSearchParams.set");
    this.#list = withOnly(this.#list, [scalars(name), scalars(value)]);
    this.#changed?.();
  }

  sort(): void {
    this.#list.sort(byName);
    this.#changed?.();
  }

  toString(): string {
    return formText(this.#list);
  }
}
expose(URLSearchParams, "URLSearchParams");

function matching(name: string, value?: string): (pair: Pair) => boolean {
  const wantedName = scalars(name);
  const wantedValue = value === undefined ? undefined : scalars(value);
  return (pair) => pair[0] === wantedName && (wantedValue === undefined || pair[1] === wantedValue);
}

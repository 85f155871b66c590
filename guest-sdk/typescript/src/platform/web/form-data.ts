import { Blob, File } from "./blob.js";
import { expose, required, scalars } from "./idl.js";
import { iterable, type Pair, withOnly } from "./pairs.js";

export type Entry = Pair<string | File>;

export let entriesOf: (form: FormData) => readonly Entry[];
/** The form takes the list, whose texts must be well formed. */
export let formWith: (entries: Entry[]) => FormData;

function entry(name: string, value: unknown, filename: string | undefined): Entry {
  if (!(value instanceof Blob)) {
    if (filename !== undefined) throw new TypeError("only a Blob in a FormData can have a file name");
    return [scalars(name), scalars(value)];
  }
  if (value instanceof File && filename === undefined) return [scalars(name), value];
  const time = value instanceof File ? { lastModified: value.lastModified } : {};
  return [scalars(name), new File([value], filename === undefined ? "blob" : filename, { type: value.type, ...time })];
}

export class FormData {
  #list: Entry[] = [];

  static {
    entriesOf = (form) => form.#list;
    formWith = (entries) => {
      const form = new FormData();
      form.#list = entries;
      return form;
    };
    iterable(this, "FormData", entriesOf);
  }

  constructor(form: unknown = undefined) {
    if (form !== undefined) throw new TypeError("FormData takes no argument: there are no HTML forms");
  }

  append(name: string, value: string | Blob, filename: string | undefined = undefined): void {
    required(arguments.length, 2, "FormData.append");
    this.#list.push(entry(name, value, filename));
  }

  delete(name: string): void {
    required(arguments.length, 1, "FormData.delete");
    const unwanted = scalars(name);
    this.#list = this.#list.filter(([key]) => key !== unwanted);
  }

  get(name: string): string | File | null {
    required(arguments.length, 1, "FormData.get");
    return this.#named(name)[0] ?? null;
  }

  getAll(name: string): (string | File)[] {
    required(arguments.length, 1, "FormData.getAll");
    return this.#named(name);
  }

  has(name: string): boolean {
    required(arguments.length, 1, "FormData.has");
    return this.#named(name).length > 0;
  }

  set(name: string, value: string | Blob, filename: string | undefined = undefined): void {
    required(arguments.length, 2, "FormData.set");
    this.#list = withOnly(this.#list, entry(name, value, filename));
  }

  #named(name: string): (string | File)[] {
    const wanted = scalars(name);
    return this.#list.filter(([key]) => key === wanted).map(([, value]) => value);
  }
}
expose(FormData, "FormData");

// The object `Intl`. Each service adds itself.

const SERVICES = "getCanonicalLocales supportedValuesOf DateTimeFormat NumberFormat Collator PluralRules RelativeTimeFormat ListFormat Locale DisplayNames Segmenter";

const namespace = tagged({}, "Intl");
export { namespace as Intl };

for (const name of SERVICES.split(" ")) {
  define(namespace, name, function () {
    throw new ReferenceError(`the build has left out Intl.${name}, because no code names it; write \`Intl.${name};\` in any of your files`);
  });
}

/** As the language defines its own methods: not enumerable. */
export function define(owner: object, name: string, value: unknown): void {
  if (typeof value === "function") Object.defineProperty(value, "name", { value: name });
  Object.defineProperty(owner, name, { value, writable: true, configurable: true });
}

function tagged(object: object, value: string): object {
  return Object.defineProperty(object, Symbol.toStringTag, { value, configurable: true });
}

type Service = new (...values: never[]) => object;

export function addService(name: string, service: Service): void {
  tagged(service.prototype, `Intl.${name}`);
  define(namespace, name, service);
}

/** The three oldest services can be called without `new`. */
export function addCallableService(name: string, service: Service): void {
  const callable = new Proxy(service, { apply: (_, __, values) => Reflect.construct(service, values) });
  define(service.prototype, "constructor", callable);
  addService(name, callable);
}

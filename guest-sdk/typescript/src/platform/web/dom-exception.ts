// The DOMException of QuickJS, with the second form of Node's constructor: `new DOMException(message, { name, cause })`.

type Constructor = typeof globalThis.DOMException;

const Native = globalThis.DOMException;

const WithCause: Constructor = new Proxy(Native, {
  construct(_, [message, options], made) {
    const hasOptions = typeof options === "object" && options !== null;
    const error = Reflect.construct(Native, [message, hasOptions ? options.name : options], made);
    if (hasOptions && "cause" in options) Object.defineProperty(error, "cause", { value: options.cause, writable: true, configurable: true });
    return error;
  },
});
Object.defineProperty(Native.prototype, "constructor", { value: WithCause });

export { WithCause as DOMException };

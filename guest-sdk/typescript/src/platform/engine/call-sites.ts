// The methods of V8's call sites that QuickJS has not. Packages call them to say where a deprecated function was used.

const before = Error.prepareStackTrace;
Error.prepareStackTrace = (_, sites) => sites;
const [site] = new Error().stack as unknown as NodeJS.CallSite[];
Error.prepareStackTrace = before;

Object.assign(Object.getPrototypeOf(site), {
  getThis: () => undefined,
  getTypeName: () => null,
  getMethodName: () => null,
  getEvalOrigin: () => undefined,
  isEval: () => false,
  isAsync: () => false,
  isToplevel: () => true,
  toString(this: NodeJS.CallSite): string {
    return `${this.getFunctionName() ?? "<anonymous>"} (${this.getFileName()}:${this.getLineNumber()}:${this.getColumnNumber()})`;
  },
});

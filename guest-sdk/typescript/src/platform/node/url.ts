// `node:url`. The functions from before `URL` are Node's own code, as unenv has ported it.

import { domainToASCII, domainToUnicode } from "../web/host.js";
import { fileURLToPath, format, parse, pathToFileURL, resolve, resolveObject, Url, urlToHttpOptions } from "./url-legacy.js";

export const URL = /* @__PURE__ */ (() => globalThis.URL)();
export const URLSearchParams = /* @__PURE__ */ (() => globalThis.URLSearchParams)();
export { domainToASCII, domainToUnicode, fileURLToPath, format, parse, pathToFileURL, resolve, resolveObject, Url, urlToHttpOptions };

export default { URL, URLSearchParams, domainToASCII, domainToUnicode, fileURLToPath, format, parse, pathToFileURL, resolve, resolveObject, Url, urlToHttpOptions };

import { expose } from "./idl.js";

// The package's types collide with those of the DOM, so it is not imported. The bundler resolves this.
declare const require: (name: string) => { URLPattern: typeof globalThis.URLPattern };

export const { URLPattern } = require("urlpattern-polyfill/urlpattern");
expose(URLPattern, "URLPattern");

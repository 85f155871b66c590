// `node:querystring`: Node's own code, as unenv has ported it.

export { decode, default, encode, escape, parse, stringify, unescape, unescapeBuffer } from "unenv/node/querystring";

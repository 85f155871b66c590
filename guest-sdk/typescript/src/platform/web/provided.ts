// The web APIs that a bundle may name, and the modules that provide them.
//
// URLs follow the present standard, as in Node.js 24. (Node.js 20 leaves `^` in a path, and refuses a host with invalid
// Punycode.) `TextDecoder` has every label of the Encoding Standard. UTF-8, UTF-16 and Latin-1 need no library if the
// encoding's name is a literal in the code. Compression has `gzip`, `deflate` and `deflate-raw`, and its bytes may
// differ from Node's. As in Node.js, the global object is not an `EventTarget`. `console.table` prints a line for each
// row, and `process.hrtime` has whole milliseconds.

import type { Provided } from "../provided.js";

export const PROVIDED: readonly Provided[] = [
  { module: "web/dom-exception.js", globals: ["DOMException"] },
  { module: "web/url.js", globals: ["URL"] },
  { module: "web/search-params.js", globals: ["URLSearchParams"] },
  { module: "web/url-pattern.js", globals: ["URLPattern"] },
  { module: "web/text-encoder.js", globals: ["TextEncoder"] },
  { module: "web/text-decoder.js", globals: ["TextDecoder"] },
  { module: "web/text-streams.js", globals: ["TextEncoderStream", "TextDecoderStream"] },
  { module: "web/legacy-encodings.js", constructions: /^TextDecoder(Stream)?\((?!\)|"(utf-?8|utf-16(le|be)?|(us-)?ascii|latin1|iso-8859-1|windows-1252)")/i },
  { module: "web/clone.js", globals: ["structuredClone"] },
  { module: "web/event.js", globals: ["Event", "EventTarget"] },
  { module: "web/event-kinds.js", globals: ["CustomEvent", "ErrorEvent", "MessageEvent", "PromiseRejectionEvent"] },
  { module: "web/report.js", globals: ["reportError"] },
  { module: "web/abort.js", globals: ["AbortController", "AbortSignal"], values: ["signal"] },
  { module: "web/channel.js", globals: ["MessageChannel", "MessagePort"] },
  {
    module: "web/streams.js",
    globals: [
      "ByteLengthQueuingStrategy",
      "CountQueuingStrategy",
      "ReadableByteStreamController",
      "ReadableStream",
      "ReadableStreamBYOBReader",
      "ReadableStreamBYOBRequest",
      "ReadableStreamDefaultController",
      "ReadableStreamDefaultReader",
      "TransformStream",
      "TransformStreamDefaultController",
      "WritableStream",
      "WritableStreamDefaultController",
      "WritableStreamDefaultWriter",
    ],
  },
  { module: "web/compression.js", globals: ["CompressionStream", "DecompressionStream"] },
  { module: "web/blob.js", globals: ["Blob", "File"] },
  { module: "web/form-data.js", globals: ["FormData"] },
  { module: "web/headers.js", globals: ["Headers"] },
  { module: "web/request.js", globals: ["Request"] },
  { module: "web/response.js", globals: ["Response"] },
  { module: "web/fetch.js", globals: ["fetch"] },
  { module: "web/image-data.js", globals: ["ImageData"] },
  { module: "web/scope.js", globals: ["self", "navigator", "Navigator"] },
  { module: "web/performance.js", globals: ["performance", "Performance", "PerformanceEntry", "PerformanceMark", "PerformanceMeasure"] },
];

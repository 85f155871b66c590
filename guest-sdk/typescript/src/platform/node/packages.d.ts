// Packages without types of their own. They are Node's modules, so they have its types.

declare module "path-browserify" {
  import path from "node:path";
  export default path;
}

declare module "readable-stream/lib/stream.js" {
  import stream from "node:stream";
  export default stream;
}

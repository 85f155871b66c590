/** `import script from "../web/page.ts?script"` gives that file and its imports as one script for a browser. */
declare module "*?script" {
  const script: string;
  export default script;
}

// Files that a function can import as data. Projects with Vitest have their own answer for the type of `?raw`.

declare module "*.html" {
  const text: string;
  export default text;
}

declare module "*.txt" {
  const text: string;
  export default text;
}

declare module "*.sql" {
  const text: string;
  export default text;
}

declare module "*.bin" {
  const bytes: ArrayBuffer;
  export default bytes;
}

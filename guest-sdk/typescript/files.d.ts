// Files that a function can import as data. A project asks for these types, because they would clash with its own
// declarations, or with a directive that expects an error at such an import.

declare module "*?raw" {
  const text: string;
  export default text;
}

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

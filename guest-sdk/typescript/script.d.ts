/** `import script from "../web/page.ts?script"` gives that file and its imports as one script for a browser. */
declare module "*?script" {
  const script: string;
  export default script;
}

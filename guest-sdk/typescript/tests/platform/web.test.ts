import { sameAsNode } from "./harness.js";

await sameAsNode(new URL("./web/cases.js", import.meta.url));

// Finds out whether a module may have HTTP handlers, so that other modules do not get the code that serves them.

import type { AnyNode } from "acorn";
import type { References } from "./references.js";
import { assignedBy, ofType } from "./syntax.js";

/** The bundler numbers names that occur twice. */
const OTHER_KINDS = /^(eventSourced|value|replicated|workflow|action|view)\d*$/;

/** False if no code has the word `fetch`, or if the default export is seen to have only functions of other kinds. */
export function mayExportApp(tree: AnyNode, found: References, servesApps = false): boolean {
  if (!found.words.has("fetch")) return false;
  const assignments = ofType(tree, "VariableDeclarator", "AssignmentExpression").map(assignedBy);
  const seen = new Set<string>();
  const isOther = (node: AnyNode | null | undefined): boolean => {
    switch (node?.type) {
      case "CallExpression":
        return node.callee.type === "Identifier" && OTHER_KINDS.test(node.callee.name);
      case "ArrayExpression":
        return node.elements.every(isOther);
      case "SpreadElement":
        return isOther(node.argument);
      case "Identifier": {
        if (seen.has(node.name)) return false;
        seen.add(node.name);
        // The names of the top level are unique in a bundle.
        const values = assignments.filter(([target, value]) => target?.type === "Identifier" && target.name === node.name && value).map(([, value]) => value);
        return values.length > 0 && values.every(isOther);
      }
      default:
        return false;
    }
  };
  // The entry of a bundle ends with `serve(entry.default)`, or with `serve(functionsOf(entry.default))` if it serves apps.
  const calls = ofType(tree, "CallExpression").filter(({ callee }) => callee.type === "Identifier" && /^serve\d*$/.test(callee.name));
  const served = calls.sort((one, other) => other.end - one.end)[0]?.arguments[0];
  return !isOther(servesApps && served?.type === "CallExpression" ? served.arguments[0] : served);
}

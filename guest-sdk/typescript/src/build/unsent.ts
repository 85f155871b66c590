// Finds calls, rejections and messages that the code makes and throws away. Making one does nothing, so nothing would fail.

import type { AnyNode, VariableDeclarator } from "acorn";
import type { Bundle } from "./bundle.js";
import { Failure } from "./failure.js";
import { discardedBy, ends, ofType, within } from "./syntax.js";

const UNSENT = "this call is never sent; give it to `ctx.effect`, `ctx.together`, `ctx.step`, `ctx.call`, `ctx.timer` or `ctx.forward`";
const UNRETURNED = "this forward is never sent; write `return` before it, or `yield` in a stream";
const UNTHROWN = "this rejection rejects nothing; write `throw` before it";
const UNUSED = "is never used; pass it to `ctx.emit` or `ctx.update`, or return it";

/** Looks only at the user's own files. The bundler numbers names that would hide one of the top level, so those are unique. */
export function refuseUnsentCalls({ sources }: Bundle, tree: AnyNode): void {
  const isCall = isCallIn(tree);
  const faultOf = (node: AnyNode): string | undefined => {
    if (node.type === "AwaitExpression") return faultOf(node.argument);
    if (node.type === "NewExpression") return isNamed(node.callee, "Rejection") ? UNTHROWN : undefined;
    if (node.type !== "CallExpression") return undefined;
    const [owner, method] = methodOf(node);
    const [first] = node.arguments;
    if (isCall(node)) return UNSENT;
    if (method === "forward" && (isNamed(owner, "ctx") || isCall(first))) return UNRETURNED;
    if (method === "withDetail") return owner && faultOf(owner);
    return method === "forEach" && first?.type === "ArrowFunctionExpression" ? faultOf(first.body) : undefined;
  };
  const faults = discardedInOwnCode(sources, tree).flatMap((node) => {
    const fault = faultOf(node);
    const place = fault && sources.placeOf(node);
    return place ? [`${place}: ${fault}`] : [];
  });
  if (faults.length > 0) throw new Failure(faults.join("\n"));
}

/** Calls in a list that is thrown away, as in `await Promise.all([..])`. They only warn, so that such programs still build. */
export function unsentListWarnings({ sources, tree }: Bundle): string[] {
  const isCall = isCallIn(tree);
  const isUnsent = (node: AnyNode): boolean => isCall(node.type === "AwaitExpression" ? node.argument : node);
  return discardedInOwnCode(sources, tree).flatMap((node) => {
    const call = elementsOf(node).find(isUnsent);
    const place = call && sources.placeOf(call);
    return place ? [`${place}: ${UNSENT}`] : [];
  });
}

/** These only warn: code may create a message just to see whether that throws. */
export function unusedMessageWarnings({ sources, tree }: Bundle): string[] {
  const types = new Map(ofType(tree, "VariableDeclarator").flatMap(messageDeclaredBy));
  const typeCreatedBy = (node: AnyNode): string | undefined => {
    if (node.type === "AwaitExpression") return typeCreatedBy(node.argument);
    if (node.type !== "CallExpression") return undefined;
    if (node.callee.type === "Identifier") return types.get(node.callee.name);
    const [, method] = methodOf(node);
    const [first] = node.arguments;
    return method === "forEach" && first?.type === "ArrowFunctionExpression" ? typeCreatedBy(first.body) : undefined;
  };
  return discardedInOwnCode(sources, tree).flatMap((node) => {
    const typeName = typeCreatedBy(node);
    const place = typeName && sources.placeOf(node);
    return place ? [`${place}: this ${typeName} ${UNUSED}`] : [];
  });
}

/** Tells whether a callee is a generated message type, or a method of a generated service. */
export function makesMessageIn(tree: AnyNode): (callee: AnyNode) => boolean {
  const declarators = ofType(tree, "VariableDeclarator");
  const types = new Map(declarators.flatMap(messageDeclaredBy));
  const services = new Set(declarators.flatMap(serviceDeclaredBy));
  return (callee) => {
    if (callee.type === "Identifier") return types.has(callee.name);
    return callee.type === "MemberExpression" && callee.object.type === "Identifier" && services.has(callee.object.name);
  };
}

function isCallIn(tree: AnyNode): (node: AnyNode | undefined) => boolean {
  const services = new Set(ofType(tree, "VariableDeclarator").flatMap(serviceDeclaredBy));
  const isCall = (node: AnyNode | undefined): boolean => {
    const [owner, method] = methodOf(node);
    if (owner?.type === "Identifier") return services.has(owner.name) && !(method in Object.prototype);
    return /^with(Metadata|Timeout|IdempotencyKey)$/.test(method) && isCall(owner);
  };
  return isCall;
}

/** The expressions that give a list its elements, as far as the list itself shows them. */
function elementsOf(list: AnyNode): AnyNode[] {
  if (list.type === "AwaitExpression") return elementsOf(list.argument);
  if (list.type === "ArrayExpression") {
    const elements = list.elements.filter((element) => element !== null);
    return elements.flatMap((element) => (element.type === "SpreadElement" ? elementsOf(element.argument) : ends(element)));
  }
  if (list.type !== "CallExpression") return [];
  const [owner, method] = methodOf(list);
  const last = list.arguments.at(-1);
  if (!last) return [];
  if (isNamed(owner, "Promise") && /^(all|allSettled|any|race)$/.test(method)) return elementsOf(last);
  const isMapping = method === "map" || method === "flatMap" || (isNamed(owner, "Array") && method === "from");
  return isMapping ? resultsOf(last) : [];
}

function resultsOf(callback: AnyNode): AnyNode[] {
  if (callback.type !== "ArrowFunctionExpression" && callback.type !== "FunctionExpression") return [];
  if (callback.body.type !== "BlockStatement") return ends(callback.body);
  const last = callback.body.body.at(-1);
  return last?.type === "ReturnStatement" && last.argument ? ends(last.argument) : [];
}

function discardedInOwnCode(sources: Bundle["sources"], tree: AnyNode): AnyNode[] {
  const own = within(tree, (node) => !sources.hasOwnCode(node));
  return own.flatMap(discardedBy).sort((one, other) => one.start - other.start);
}

/** `Lent = message("shed.Lent", () => [..])`, as the generated code has it. */
function messageDeclaredBy({ id, init }: VariableDeclarator): [variable: string, typeName: string][] {
  if (id.type !== "Identifier" || init?.type !== "CallExpression" || !isNamed(init.callee, "message")) return [];
  const [name, fields] = init.arguments;
  const hasFields = fields?.type === "ArrowFunctionExpression" && fields.body.type === "ArrayExpression";
  return name?.type === "Literal" && hasFields ? [[id.name, String(name.value)]] : [];
}

/** `Stock = service("shop.Stock", { .. })`, as the generated code has it. */
function serviceDeclaredBy(node: AnyNode): string[] {
  if (node.type !== "VariableDeclarator" || node.id.type !== "Identifier" || node.init?.type !== "CallExpression") return [];
  const [name, methods] = node.init.arguments;
  const declarations = name?.type === "Literal" && methods?.type === "ObjectExpression" ? methods.properties : undefined;
  const isGenerated = declarations?.every((each) => each.type === "Property" && each.value.type === "ArrayExpression");
  return isNamed(node.init.callee, "service") && isGenerated ? [node.id.name] : [];
}

/** The object whose method a node calls, and the method's name. */
function methodOf(node: AnyNode | undefined): [AnyNode | undefined, string] {
  const callee = node?.type === "CallExpression" ? node.callee : undefined;
  const isPlain = callee?.type === "MemberExpression" && !callee.computed;
  return isPlain && callee.property.type === "Identifier" ? [callee.object, callee.property.name] : [undefined, ""];
}

function isNamed(node: AnyNode | undefined, name: string): boolean {
  return node?.type === "Identifier" && node.name.replace(/\d+$/, "") === name;
}

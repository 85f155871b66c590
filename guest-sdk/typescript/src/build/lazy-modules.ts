// Starts the modules that esbuild forgets to start.
//
// esbuild wraps a module that some code loads with `import()` or `require`, and its static importers call the wrapper. But if
// such an importer has only `export *` and is free of side effects, esbuild drops it with its call. The exports stay undefined.

import type { AnyNode } from "acorn";
import { readingsOf } from "./absent.js";
import { keyOf, namesIn } from "./references.js";
import { type Insertion, PLATFORM_OWNER, type Sources } from "./sources.js";
import { statementsOf } from "./syntax.js";

interface Wrapper {
  name: string;
  owner: string;
  end: number;
  awaits: boolean;
  statements: AnyNode[];
}

/** A call of each wrapper before the first unwrapped code that uses its module. A second call does nothing. */
export function wrapperCalls(tree: AnyNode, sources: Sources): Insertion[] {
  const statements = statementsOf(tree);
  const { wrappedFiles, byVariable } = wrappersIn(statements, sources);
  if (byVariable.size === 0) return [];
  const firstUses = new Map<Wrapper, number>();
  // The first piece is the code around the statements.
  for (const piece of readingsOf(tree).slice(1)) {
    // Wrappers and the getters of a namespace use nothing yet.
    if (piece.has("__esm") || piece.has("__commonJS") || piece.has("__export")) continue;
    for (const [name, nodes] of piece) {
      const wrapper = byVariable.get(name);
      const use = wrapper && nodes.find(({ type }) => type === "Identifier");
      if (!use || use.start < wrapper.end || wrappedFiles.has(sources.fileOf(use))) continue;
      firstUses.set(wrapper, Math.min(use.start, firstUses.get(wrapper) ?? Infinity));
    }
  }
  return Array.from(firstUses, ([{ name, awaits }, use]) => ({
    offset: statements.find(({ end }) => end > use)!.start,
    text: awaits ? `await ${name}();` : `${name}();`,
  }));
}

/** In a wrapped module, `export *` starts the other module without waiting for it. To wait could hang a cycle of imports. */
export function unawaitedWarnings(tree: AnyNode, sources: Sources): string[] {
  const awaiting = wrappersIn(statementsOf(tree), sources).wrappers.filter(({ awaits }) => awaits);
  const isUnawaited = (node: AnyNode): boolean => {
    if (node.type === "ExpressionStatement") return isUnawaited(node.expression);
    if (node.type === "SequenceExpression") return node.expressions.some(isUnawaited);
    return node.type === "CallExpression" && awaiting.some(({ name }) => name === keyOf(node.callee, false));
  };
  const owners = new Set(awaiting.filter(({ statements }) => statements.some(isUnawaited)).map(({ owner }) => owner));
  return Array.from(
    owners,
    (owner) =>
      `behind import(), \`export *\` in ${owner} does not wait for a top-level await, so exports may be undefined at first; import from the module that awaits`,
  );
}

/** Each is like `var a, b, init_x = __esm({ "x.js"() { .. } })`, and the module's functions stand before it. */
function wrappersIn(statements: readonly AnyNode[], sources: Sources) {
  const wrappers: Wrapper[] = [];
  const wrappedFiles = new Set<string | undefined>();
  const byFile = new Map<string | undefined, Wrapper>();
  const byVariable = new Map<string, Wrapper>();
  // With a source map of its own, a module's functions seem to be of several files.
  let isBeforeMapped = false;
  for (const statement of statements.toReversed()) {
    if (statement.type !== "FunctionDeclaration") isBeforeMapped = false;
    if (statement.type === "FunctionDeclaration" && statement.id) {
      if (isBeforeMapped) wrappedFiles.add(sources.fileOf(statement.id));
      const wrapper = byFile.get(sources.fileOf(statement.id));
      if (wrapper) byVariable.set(statement.id.name, wrapper);
    }
    if (statement.type !== "VariableDeclaration") continue;
    const { id, init } = statement.declarations.at(-1)!;
    if (init?.type !== "CallExpression") continue;
    const kind = keyOf(init.callee, false);
    const [files] = init.arguments;
    const body = files?.type === "ObjectExpression" ? files.properties[0] : undefined;
    if ((kind !== "__esm" && kind !== "__commonJS") || body?.type !== "Property") continue;
    const file = sources.fileOf(body);
    wrappedFiles.add(file);
    isBeforeMapped = file !== keyOf(body.key, false);
    const owner = sources.ownerOf(body);
    if (body.value.type !== "FunctionExpression") continue;
    if (kind !== "__esm" || owner === undefined || owner === PLATFORM_OWNER) continue;
    const wrapper = {
      name: keyOf(id, false)!,
      owner,
      end: statement.end,
      awaits: body.value.async,
      statements: body.value.body.body,
    };
    wrappers.push(wrapper);
    byFile.set(file, wrapper);
    for (const variable of statement.declarations.filter(({ init }) => !init)) {
      for (const name of namesIn(variable.id)) byVariable.set(name, wrapper);
    }
  }
  return { wrappers, wrappedFiles, byVariable };
}

// `node node_modules/@stead/sdk/bin/build.js build|generate --descriptors FILE [--out FILE.wasm]`, which `stead build` runs.
// With `--standby`, which `stead dev` adds, it builds after each line of input.
//
// The build writes `src/gen`, checks types, bundles the code with esbuild, and has QuickJS evaluate the bundle. Every
// instance starts from a snapshot of QuickJS's memory at that point. All components of one version of the SDK have the
// same code and differ only in their data, so a host compiles the code once. The libraries for cryptography, text and
// `Intl` are added only to a component that uses them.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { toBinary } from "@bufbuild/protobuf";
import { type FileDescriptorSet, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { type Bundle, Bundler } from "./bundle.js";
import { withSection } from "./component.js";
import { readEngine } from "./engine.js";
import { Failure } from "./failure.js";
import { refuseFloatingWaits } from "./floating.js";
import { generate, readDescriptors, write } from "./generate.js";
import { silenceGoTools } from "./go-tools.js";
import { writtenLiterals } from "./literals.js";
import { Loader, type Task } from "./loading.js";
import { type Project, readProject } from "./project.js";
import { withPlainHandlerErrors } from "./handler-errors.js";
import { inBytes } from "./sources.js";
import { buildOnRequest } from "./standby.js";
import { type Template, templateOf } from "./template.js";
import { typecheck } from "./typecheck.js";
import { refuseUnsentCalls, unsentListWarnings, unusedMessageWarnings } from "./unsent.js";
import { uses } from "./uses.js";
import { WarmTypes } from "./warm-types.js";
import { linkWasm } from "./wasm/link.js";

const USAGE = "usage: build.js build|generate --descriptors FILE [--out FILE.wasm], in the folder of a project";

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { descriptors: { type: "string" }, out: { type: "string" }, standby: { type: "boolean" } },
  });
  const [task, ...more] = positionals;
  const { descriptors, out, standby = false } = values;
  if ((task !== "build" && task !== "generate") || more.length > 0 || !descriptors) throw new Failure(USAGE);
  if (task === "build" && !out) throw new Failure(`--out is missing; ${USAGE}`);

  if (task === "generate") return void writeTypes(descriptors);

  silenceGoTools();
  // esbuild keeps the trees of all packages, and by default spends a fifth of a rebuild on looking for garbage among them.
  if (standby) process.env["GOGC"] ??= "300";
  const tools = { isStandby: standby, bundler: new Bundler({ isStandby: standby }), loader: new Loader(), types: standby ? new WarmTypes(process.cwd()) : undefined };
  const buildOnce = async () => writeFileSync(out!, await build(descriptors, tools));
  await (standby ? buildOnRequest(buildOnce) : buildOnce());
  tools.types?.end();
  await Promise.all([tools.bundler.end(), tools.loader.end()]);
}

/** These keep the work of one build for the next. */
interface Tools {
  isStandby: boolean;
  bundler: Bundler;
  loader: Loader;
  types: WarmTypes | undefined;
}

/** Returns the component. The tools are idle afterwards, also if it fails. */
async function build(descriptors: string, tools: Tools): Promise<Uint8Array> {
  const { bundler, loader, types } = tools;
  const { project, set } = writeTypes(descriptors);
  const said = new Set<string>();
  const warn = (warning: string): void => {
    if (!said.has(warning)) console.error(`warning: ${warning}`);
    said.add(warning);
  };
  project.warnings.forEach(warn);
  let bundled: Promise<Bundle> | undefined;
  const wrongTypes = new AbortController();
  const component = bundler.workerd.withFallback(project, warn, async (project) => {
    bundled = bundler.bundle(project);
    const bundle = await bundled;
    [...bundle.warnings, ...unsentListWarnings(bundle), ...unusedMessageWarnings(bundle)].forEach(warn);
    const { task, optional } = await prepared(project, bundle, set, tools.isStandby ? templateOf(bundle) : undefined);
    wrongTypes.signal.throwIfAborted();
    return withSection(await loader.load(task), "stead:optional", optional.map((name) => `stead:function/${name}@0.1.0`).join(" "));
  });
  const loadEnded = component.catch(() => {});
  try {
    await typecheck(project.dir, types);
  } catch (error) {
    // An error in the types explains more than the failure to load that follows from it.
    wrongTypes.abort();
    loader.cancel();
    await loadEnded;
    throw error instanceof Failure ? new Failure(withPlainHandlerErrors(error.message, await bundled!)) : error;
  }
  return component;
}

function writeTypes(descriptors: string) {
  const project = readProject(process.cwd());
  const set = readDescriptors(descriptors);
  write(join(project.dir, project.generated), generate(set));
  return { project, set };
}

/** Checks a bundle, and makes the script of it. */
async function prepared(project: Project, bundle: Bundle, set: FileDescriptorSet, template?: Template): Promise<{ task: Task; optional: string[] }> {
  const { code, tree } = bundle;
  refuseFloatingWaits(bundle, tree);
  refuseUnsentCalls(bundle, tree);
  const methods = set.file.flatMap((file) => file.service.flatMap((service) => service.method.map(({ name }) => name)));
  const { unused, optional } = uses(tree, methods);
  const intl = code.includes("stead:intl/") ? (await import("./locales.js")).localeData(project, bundle) : "undefined";
  return { task: taskOf(bundle, unused, set, intl, template), optional };
}

function taskOf(bundle: Bundle, unused: string[], set: FileDescriptorSet, intl: string, template?: Template): Task {
  const { code, wasm } = bundle;
  const positions = template?.positions ?? inBytes(bundle.positions, code.split("\n"));
  const { version } = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"));
  const sdk = `stead-sdk-typescript/${version}`;
  const linked = wasm.length > 0 ? linkWasm(readEngine(), wasm) : undefined;
  const built = `{
descriptors: Uint8Array.fromBase64("${Buffer.from(withoutComments(set)).toString("base64")}"),
positions: ${JSON.stringify(positions)},
unused: ${JSON.stringify(unused)},
literals: ${JSON.stringify(writtenLiterals(bundle))},
intl: ${intl},${linked ? `\nwasm: ${linked.source},` : ""}
sdk: "${sdk}" }`;
  if (template) {
    const script = `((built, fillings) => (engine, main) => main(engine, built, fillings))(${built}, ${JSON.stringify(template.fillings)})`;
    return [script, positions, unused, sdk, linked?.engine, template.script];
  }
  // The bundle begins in the second line, as `positions` says.
  const script = `((main, built) => (engine) => main(engine, built))(function ($engine, $built) {
${code}}, ${built})`;
  return [script, positions, unused, sdk, linked?.engine];
}

/** The host needs no comments, and each instance has the descriptors in its memory. */
function withoutComments(set: FileDescriptorSet): Uint8Array {
  const file = set.file.map((file) => ({ ...file, sourceCodeInfo: undefined }));
  return toBinary(FileDescriptorSetSchema, { ...set, file } as FileDescriptorSet);
}

main().catch((error: unknown) => {
  // The loader and the compiler may still wait for their work.
  process.stderr.write(`${error instanceof Failure ? error.message : (error as Error).stack}\n`, () => process.exit(1));
});

// `node node_modules/@stead/sdk/bin/build.js build|generate --descriptors FILE [--out FILE.wasm]`, which `stead build` runs.
// With `--standby`, which `stead dev` adds, the build begins after a line of input.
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
import { load, rehearseLoad, startLoader, type Task } from "./loading.js";
import { type Project, readProject } from "./project.js";
import { withPlainHandlerErrors } from "./handler-errors.js";
import { rehearseTypecheck, startTypecheck } from "./typecheck.js";
import { refuseUnsentCalls, unusedMessageWarnings } from "./unsent.js";
import { uses } from "./uses.js";
import { linkWasm } from "./wasm/link.js";

const USAGE = "usage: build.js build|generate --descriptors FILE [--out FILE.wasm], in the folder of a project";

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { descriptors: { type: "string" }, out: { type: "string" }, standby: { type: "boolean" } },
  });
  const [task, ...more] = positionals;
  const { descriptors, out, standby } = values;
  if ((task !== "build" && task !== "generate") || more.length > 0 || !descriptors) throw new Failure(USAGE);
  if (task === "build" && !out) throw new Failure(`--out is missing; ${USAGE}`);

  if (task === "generate") return void writeTypes(descriptors);

  silenceGoTools();
  const [typecheck, bundler] = [(standby ? rehearseTypecheck : startTypecheck)(process.cwd()), new Bundler()];
  let loader = startLoader();
  if (standby) {
    // This warms the tools up, and finds what the code has needed so far. The build itself reports every error.
    const rehearse = async () => {
      const [project, set] = [readProject(process.cwd()), readDescriptors(descriptors)];
      generate(set);
      return rehearseLoad(loader, (await prepared(project, await bundler.bundle(project), set)).task);
    };
    const freeLoader = await rehearse().catch(() => undefined);
    await import("./standby.js");
    loader = freeLoader?.() ?? loader;
  }
  const { project, set } = writeTypes(descriptors);
  for (const warning of project.warnings) console.error(`warning: ${warning}`);
  const bundled = bundler.bundle(project);
  const component = bundled.then(async (bundle) => {
    const warnings = [...bundle.warnings, ...unusedMessageWarnings(bundle)];
    for (const warning of warnings) console.error(`warning: ${warning}`);
    const { task, optional } = await prepared(project, bundle, set);
    return withSection(await load(loader, task), "stead:optional", optional.map((name) => `stead:function/${name}@0.1.0`).join(" "));
  });
  // An error in the types explains more than the failure to load that follows from it.
  component.catch(() => {});
  const checked = typecheck().catch(async (error: unknown) => {
    throw error instanceof Failure ? new Failure(withPlainHandlerErrors(error.message, await bundled)) : error;
  });
  await Promise.all([bundled, checked]);
  writeFileSync(out!, await component);
  await bundler.end();
}

function writeTypes(descriptors: string) {
  const project = readProject(process.cwd());
  const set = readDescriptors(descriptors);
  write(join(project.dir, project.generated), generate(set));
  return { project, set };
}

/** Checks a bundle, and makes the script of it. */
async function prepared(project: Project, bundle: Bundle, set: FileDescriptorSet): Promise<{ task: Task; optional: string[] }> {
  const { code, tree } = bundle;
  refuseFloatingWaits(bundle, tree);
  refuseUnsentCalls(bundle, tree);
  const methods = set.file.flatMap((file) => file.service.flatMap((service) => service.method.map(({ name }) => name)));
  const { unused, optional } = uses(tree, methods);
  const intl = code.includes("stead:intl/") ? (await import("./locales.js")).localeData(project, bundle) : "undefined";
  return { task: taskOf(bundle, unused, set, intl), optional };
}

function taskOf(bundle: Bundle, unused: string[], set: FileDescriptorSet, intl: string): Task {
  const { code, positions, wasm } = bundle;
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
  // The bundle begins in the second line, as `positions` says.
  const script = `((main, built) => (engine) => main(engine, built))(function ($engine, $built) {
${code}}, ${built})`;
  return linked ? [script, positions, unused, sdk, linked.engine] : [script, positions, unused, sdk];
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

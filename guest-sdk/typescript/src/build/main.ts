// `node node_modules/@stead/sdk/bin/build.js build|generate --descriptors FILE [--out FILE.wasm]`, which `stead build` runs.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { toBinary } from "@bufbuild/protobuf";
import { type FileDescriptorSet, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { bundle } from "./bundle.js";
import { Failure } from "./failure.js";
import { generate, readDescriptors, write } from "./generate.js";
import { load } from "./loading.js";
import { readProject } from "./project.js";
import { typecheck } from "./typecheck.js";

const USAGE = "usage: build.js build|generate --descriptors FILE [--out FILE.wasm], in the folder of a project";

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { descriptors: { type: "string" }, out: { type: "string" } },
  });
  const [task, ...more] = positionals;
  const { descriptors, out } = values;
  if ((task !== "build" && task !== "generate") || more.length > 0 || !descriptors) throw new Failure(USAGE);
  if (task === "build" && !out) throw new Failure(`--out is missing; ${USAGE}`);

  const project = readProject(process.cwd());
  const set = readDescriptors(descriptors);
  write(join(project.dir, project.generated), generate(set));
  if (task === "generate") return;

  const [{ code, unused, positions }] = await Promise.all([bundle(project), typecheck(project.dir)]);
  const { version } = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"));
  const sdk = `stead-sdk-typescript/${version}`;
  const built = `{
descriptors: Uint8Array.fromBase64("${Buffer.from(withoutComments(set)).toString("base64")}"),
positions: ${JSON.stringify(positions)},
unused: ${JSON.stringify(unused)},
sdk: "${sdk}" }`;
  // The bundle begins in the second line, as `positions` says.
  const script = `((main, built) => (engine) => main(engine, built))(function ($engine, $built) {
${code}}, ${built})`;
  writeFileSync(out!, await load([script, positions, unused, sdk]));
}

/** The host needs no comments, and each instance has the descriptors in its memory. */
function withoutComments(set: FileDescriptorSet): Uint8Array {
  const file = set.file.map((file) => ({ ...file, sourceCodeInfo: undefined }));
  return toBinary(FileDescriptorSetSchema, { ...set, file } as FileDescriptorSet);
}

main().catch((error: unknown) => {
  process.stderr.write(`${error instanceof Failure ? error.message : (error as Error).stack}\n`);
  process.exitCode = 1;
});

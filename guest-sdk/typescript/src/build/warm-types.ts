// Checks types in a compiler that has read the project before: most of a check is the parsing of the packages' declarations.

import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const CHECKS = ["ConfigFileParsing", "Program", "Syntactic", "Global", "Semantic"] as const;

/** What this file uses of `typescript/async`. A project may have any version of TypeScript. */
type Program = Record<`get${(typeof CHECKS)[number] | "Declaration"}Diagnostics`, () => Promise<readonly unknown[]>> & {
  getCompilerOptions(): { declaration?: boolean; composite?: boolean };
};

interface Compiler {
  createSnapshot(options: { openProjects: string[] }): Promise<{ getConfiguredProject(file: string): { program: Program } }>;
  close(): Promise<void>;
}

/**
 * The result tells, once, whether the project as it is by then has no error. It is undefined if the project's TypeScript has no such
 * interface. Errors are left to `tsc`, whose report people know.
 */
export async function warmTypes(dir: string): Promise<(() => Promise<boolean>) | undefined> {
  const settings = join(dir, "tsconfig.json");
  let compiler: Compiler;
  try {
    const { API } = await import(pathToFileURL(createRequire(settings).resolve("typescript/async")).href);
    compiler = new API({ cwd: dir });
  } catch {
    return undefined;
  }
  // Each snapshot reads the files again, and parses those that no earlier one has.
  const isClean = async (): Promise<boolean> => {
    const { program } = (await compiler.createSnapshot({ openProjects: [settings] })).getConfiguredProject(settings);
    const { declaration, composite } = program.getCompilerOptions();
    for (const check of declaration || composite ? [...CHECKS, "Declaration" as const] : CHECKS) {
      if ((await program[`get${check}Diagnostics`]()).length > 0) return false;
    }
    return true;
  };
  await isClean().catch(() => false);
  return () => isClean().finally(() => compiler.close()).catch(() => false);
}

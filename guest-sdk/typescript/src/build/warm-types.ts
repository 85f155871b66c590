// Checks types in a compiler that has read the project before: most of a check is the parsing of the packages' declarations.

import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const CHECKS = ["ConfigFileParsing", "Program", "Syntactic", "Global", "Semantic"] as const;

/** What this file uses of `typescript/async`. A project may have any version of TypeScript. */
type Program = Record<`get${(typeof CHECKS)[number] | "Declaration"}Diagnostics`, () => Promise<readonly unknown[]>> & {
  getCompilerOptions(): { declaration?: boolean; composite?: boolean };
};

interface Snapshot {
  getConfiguredProject(file: string): { program: Program };
  dispose(): Promise<void>;
}

interface Compiler {
  createSnapshot(options: { openProjects: string[] }): Promise<Snapshot>;
  close(): Promise<void>;
}

export class WarmTypes {
  private compiler: Compiler | undefined;
  /** The compiler keeps a parsed file as long as a snapshot has it. */
  private last: Snapshot | undefined;

  constructor(private readonly dir: string) {}

  /**
   * Whether the files of this tsconfig.json have no error now. It is also false if the project's TypeScript cannot tell. Errors are left to `tsc`,
   * whose report people know.
   */
  async isClean(settings: string): Promise<boolean> {
    try {
      return await this.check(settings);
    } catch {
      this.end();
      return false;
    }
  }

  end(): void {
    this.compiler?.close().catch(() => {});
    this.compiler = undefined;
    this.last = undefined;
  }

  private async check(settings: string): Promise<boolean> {
    const { API } = await import(pathToFileURL(createRequire(join(this.dir, "package.json")).resolve("typescript/async")).href);
    this.compiler ??= new API({ cwd: this.dir }) as Compiler;
    // Each snapshot reads the files again, and parses those that the last one does not have.
    const snapshot = await this.compiler.createSnapshot({ openProjects: [settings] });
    await this.last?.dispose();
    this.last = snapshot;
    const { program } = snapshot.getConfiguredProject(settings);
    const { declaration, composite } = program.getCompilerOptions();
    for (const check of declaration || composite ? [...CHECKS, "Declaration" as const] : CHECKS) {
      if ((await program[`get${check}Diagnostics`]()).length > 0) return false;
    }
    return true;
  }
}

// Gives a bundle the files that packages have for `workerd`, where those work.
//
// Such a file often uses `node:crypto` or `AsyncLocalStorage`, where the one for browsers is slow or needs a window. But it may
// also need what only Cloudflare has. So the condition is not set for the whole bundle: each import that it would change
// is bundled both ways, and keeps its usual file if the other one lacks anything more. No build can tell whether
// both files give the same results, so it names each exchange until the project has decided.

import { existsSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { build, type OnResolveArgs, type Plugin, type ResolveResult } from "esbuild";
import { Failure, ToolLost } from "./failure.js";
import type { Project } from "./project.js";
import { withResolution } from "./resolution.js";
import { packageAt } from "./sources.js";

const WORKERD = "workerd";
/** Among a project's conditions, this keeps all packages to their usual files. */
const NOT_WORKERD = "!workerd";
/** This accepts the build's choice. */
const WORKERD_IF_WORKING = "?workerd";

/** A file for `workerd` that an import gets. */
interface Choice extends ResolveResult {
  /** The import has no other file. */
  isOnly?: true;
}

/** Lists what a file and its imports need and a function does not have. Undefined if they cannot be bundled. */
export type LacksOf = (project: Project, file: string) => Promise<string[] | undefined>;

export class WorkerdFiles {
  /** The files that imports have got since `beginBundle`, by their paths. */
  private readonly taken = new Map<string, Choice>();
  /** By the place where a package.json is sought, the path and text of the one that is found, if it offers such files. */
  private readonly offers = new Map<string, string | undefined>();
  private readonly choices = new Map<string, Promise<Choice | undefined>>();

  constructor(private readonly lacksOf: LacksOf) {}

  beginBundle(): void {
    this.taken.clear();
    this.offers.clear();
  }

  /** Only a whole build shows whether such a file has each export that is used, and whether it can be loaded. */
  async withFallback<T>(
    project: Project,
    warn: (text: string) => void,
    build: (project: Project) => Promise<T>,
  ): Promise<T> {
    try {
      const built = await build(project);
      const exchanged = [...this.taken.values()].filter(({ isOnly }) => !isOnly);
      if (exchanged.length > 0 && !project.conditions.includes(WORKERD_IF_WORKING)) {
        warn(
          `the build takes the files for workerd of ${packagesOf(project, exchanged)}, whose results may differ from those for browsers; write "stead": { "conditions": ["${WORKERD_IF_WORKING}"] } into package.json to accept that, or ["${NOT_WORKERD}"] to keep those for browsers`,
        );
      }
      return built;
    } catch (error) {
      if (!(error instanceof Failure) || error instanceof ToolLost || this.taken.size === 0) throw error;
      const names = packagesOf(project, [...this.taken.values()]);
      const built = await build({ ...project, conditions: [...project.conditions, NOT_WORKERD] }).catch(() =>
        Promise.reject(error),
      );
      const advice = `to skip that attempt, write "stead": { "conditions": ["${NOT_WORKERD}"] } into package.json`;
      warn(
        `the build uses no files for workerd, because it fails with those of ${names} (${error.message.split("\n")[0]}); ${advice}`,
      );
      return built;
    }
  }

  plugin(project: Project): Plugin {
    return {
      name: WORKERD,
      setup: (build) => {
        if (project.conditions.includes(WORKERD) || project.conditions.includes(NOT_WORKERD)) return;
        build.onResolve({ filter: /^[^./][^:]*$/, namespace: "file" }, async (request) => {
          const offer = this.offerFor(project, request);
          if (offer === undefined) return undefined;
          const key = [request.path, request.kind, project.conditions, offer].join("\0");
          if (!this.choices.has(key)) this.choices.set(key, this.choose(project, request));
          const chosen = await this.choices.get(key);
          if (!chosen) return undefined;
          this.taken.set(chosen.path, chosen);
          return { path: chosen.path, sideEffects: chosen.sideEffects };
        });
      },
    };
  }

  private offerFor(project: Project, { path, resolveDir }: OnResolveArgs): string | undefined {
    const folder = path.startsWith("#") ? "." : `node_modules/${/^(@[^/]+\/)?[^/]+/.exec(path)![0]}`;
    const inOrAbove = (dir: string): string | undefined => {
      const file = join(dir, folder, "package.json");
      if (!this.offers.has(file)) {
        if (existsSync(file)) this.offers.set(file, dirname(file) === project.dir ? undefined : offerIn(file));
        else this.offers.set(file, dirname(dir) === dir ? undefined : inOrAbove(dirname(dir)));
      }
      return this.offers.get(file);
    };
    return inOrAbove(resolveDir);
  }

  private async choose(project: Project, request: OnResolveArgs): Promise<Choice | undefined> {
    const asWorkerd = { ...project, conditions: [...project.conditions, WORKERD] };
    const [usual, other] = await Promise.all([resolved(project, request), resolved(asWorkerd, request)]);
    if (!other.path || other.path === usual.path) return undefined;
    if (!usual.path) return { ...other, isOnly: true };
    const lacks = await this.lacksOf(asWorkerd, other.path);
    if (!lacks) return undefined;
    if (lacks.length === 0) return other;
    const usualLacks = await this.lacksOf(project, usual.path);
    return !usualLacks || lacks.every((lack) => usualLacks.includes(lack)) ? other : undefined;
  }
}

function packagesOf({ dir }: Project, choices: readonly Choice[]): string {
  const files = choices.map(({ path }) => relative(dir, path).replaceAll("\\", "/"));
  return [...new Set(files.map((file) => packageAt(file) ?? file))].sort().join(", ");
}

function offerIn(file: string): string | undefined {
  const text = readFileSync(file, "utf8");
  if (!text.includes(`"${WORKERD}"`)) return undefined;
  try {
    const { exports, imports } = JSON.parse(text.trimStart());
    return hasOffer([exports, imports]) ? file + text : undefined;
  } catch {
    // esbuild reports the fault.
    return undefined;
  }
}

/** A file for `worker` is meant for a runtime such as this one already. */
function hasOffer(targets: unknown): boolean {
  if (typeof targets !== "object" || targets === null || "worker" in targets) return false;
  return WORKERD in targets || Object.values(targets).some(hasOffer);
}

/** esbuild resolves only within a build, and with the conditions of that build. */
async function resolved(
  { dir, conditions }: Project,
  { path, kind, importer, resolveDir }: OnResolveArgs,
): Promise<ResolveResult> {
  let result: ResolveResult | undefined;
  const resolver: Plugin = {
    name: "resolver",
    setup(build) {
      build.onStart(async () => {
        result = await build.resolve(path, { kind, importer, resolveDir });
      });
    },
  };
  await build(
    withResolution({
      absWorkingDir: dir,
      conditions,
      bundle: true,
      write: false,
      logLevel: "silent",
      plugins: [resolver],
    }),
  );
  return result!;
}

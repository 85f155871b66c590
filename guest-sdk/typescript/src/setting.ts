import { SETTING } from "./call.js";
import type { Entry } from "./contract.js";
import { Code, Rejection } from "./rejection.js";

/** The value of a setting in the metadata of a command. */
export function settingOf(metadata: readonly Entry[], name: string): string {
  const found = metadata.find((entry) => entry.name === SETTING + name);
  if (found) return found.value;
  const names = metadata.filter((entry) => entry.name.startsWith(SETTING)).map((entry) => entry.name.slice(SETTING.length));
  const has = names.join(", ") || "none";
  throw new Rejection(Code.Internal, `there is no setting ${name}; the module has ${has}. Write it into stead.project.toml, and deploy again`);
}

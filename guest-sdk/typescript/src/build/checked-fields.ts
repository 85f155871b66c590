// The fields that a method's access rule and limit read. A host fills them into a connection's later messages.

import { type DescMessage, type DescMethod, type FileRegistry, getOption, hasOption } from "@bufbuild/protobuf";

interface Allow {
  claims: { equalsField: string }[];
}

/** Paths like `seat.userId`. */
export function checkedPaths(method: DescMethod, registry: FileRegistry): string[] {
  const names = ruleOf(method, registry)?.claims.map((claim) => claim.equalsField) ?? [];
  const limit = registry.getExtension("stead.limit");
  if (limit && hasOption(method, limit)) names.push((getOption(method, limit) as { by: string }).by);
  return names.filter(Boolean).flatMap((name) => localPath(method.input, name.split(".")) ?? []);
}

function ruleOf(method: DescMethod, registry: FileRegistry): Allow | undefined {
  const own = registry.getExtension("stead.allow");
  if (own && hasOption(method, own)) return getOption(method, own) as Allow;
  const shared = registry.getExtension("stead.service_allow");
  if (shared && hasOption(method.parent, shared)) return getOption(method.parent, shared) as Allow;
  return undefined;
}

function localPath(message: DescMessage | undefined, [name, ...inner]: string[]): string | undefined {
  const field = message?.fields.find((candidate) => candidate.name === name);
  if (!field || inner.length === 0) return field?.localName;
  const rest = localPath(field.message, inner);
  return rest && `${field.localName}.${rest}`;
}

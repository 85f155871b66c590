// The results of `formatToParts`.

export interface Part {
  type: string;
  value: string;
  source?: string;
  unit?: string;
}

export function joined(parts: readonly Part[]): string {
  let text = "";
  for (const { value } of parts) text += value;
  return text;
}

/** Makes one literal of those that follow each other. If their sources differ, it is shared. */
export function merged(parts: readonly Part[]): Part[] {
  const result: Part[] = [];
  for (const part of parts) {
    const last = result.at(-1);
    if (last?.type !== "literal" || part.type !== "literal") result.push({ ...part });
    else Object.assign(last, { value: last.value + part.value }, last.source === part.source ? {} : { source: "shared" });
  }
  return result;
}

/** Replaces the ASCII digits by those of a numbering system. */
export function inDigits(text: string, digits: readonly string[]): string {
  return digits[0] === "0" ? text : text.replace(/\d/g, (digit) => digits[+digit]!);
}

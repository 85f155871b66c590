// Errors as people read them: with the lines of their own source.

/**
 * Where the code comes from: line and column in the bundle, the index of a file, and the line in it. Sorted; each entry counts
 * up to the next one. A line of 0 is code of the SDK or of a package, which is left out.
 */
export interface Positions {
  readonly files: readonly string[];
  readonly entries: readonly (readonly [number, number, number, number])[];
}

const IN_BUNDLE = /\(?<input>:(\d+):(\d+)\)?$/gm;
const IN_SOURCE = /^ {4}at .*\(.+:\d+\)$/;

/** A stack trace with the lines of the user's files in place of those of the bundle. */
export function withPlaces(stack: string, positions: Positions): string {
  return stack.replace(IN_BUNDLE, (_, line, column) => `(${placeOf(positions, Number(line), Number(column)) ?? "a package"})`);
}

/** The lines of a stack trace that are in the user's own files. */
export function framesOf(stack: string, positions: Positions): string[] {
  return withPlaces(stack, positions).split("\n").flatMap((line) => (IN_SOURCE.test(line) ? [`\n${line.replace(" <anonymous>", "")}`] : []));
}

function placeOf({ files, entries }: Positions, line: number, column: number): string | undefined {
  let [low, high] = [0, entries.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const entry = entries[middle]!;
    if (entry[0] > line || (entry[0] === line && entry[1] >= column)) high = middle;
    else low = middle + 1;
  }
  const found = entries[low - 1];
  return found && found[0] === line && found[3] > 0 ? `${files[found[2]]}:${found[3]}` : undefined;
}

// Writes an offset as the name of a zone, such as `GMT+5:30`.

/** That of zero, and for each sign those with hours, with minutes and with seconds. They have `{h}`, `{hh}`, `{mm}` and `{ss}`. */
export type OffsetPatterns = [zero: string, ahead: string[], behind: string[]];

export function offsetText([zero, ahead, behind]: OffsetPatterns, offset: number): string {
  if (offset === 0) return zero;
  const size = Math.abs(offset);
  const values: Record<string, number> = { h: Math.floor(size / 3600), m: Math.floor(size / 60) % 60, s: size % 60 };
  const pattern = (offset > 0 ? ahead : behind)[values["s"] ? 2 : values["m"] ? 1 : 0]!;
  return pattern.replace(/\{(\w+)\}/g, (_, field: string) => `${values[field[0]!]}`.padStart(field.length, "0"));
}

// The tables of time zones. Their offsets are the library's, and their names are those of Node.js.

import type { Rows } from "../../platform/intl/table.js";
import { type OffsetPatterns, offsetText } from "../../platform/intl/zone-offset.js";
import type { Era } from "../../platform/intl/zones.js";
import { loadLibrary } from "../library.js";
import { accepts } from "./chosen.js";
import { poolIn } from "./pool.js";

/** Zones have no names before 1970, and no rules for names that begin after this. */
const [FIRST_SECOND, LAST_SECOND] = [Date.UTC(1800, 0) / 1000, Date.UTC(2040, 0) / 1000];

function zoneLibrary(): (operation: string, ...values: string[]) => string {
  const call = loadLibrary("zones");
  return (...values) => Buffer.from(call(...values)).toString();
}

function formatOf(locale: string, timeZone: string, timeZoneName?: string): Intl.DateTimeFormat {
  return new Intl.DateTimeFormat(locale, { timeZone, timeZoneName: timeZoneName as "short", hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
}

/** By each name in small letters, the one that Node.js reports. */
function ids(): Map<string, string> {
  const ids = new Map<string, string>();
  for (const name of zoneLibrary()("names").split(" ")) {
    // A zone that is newer than this Node.js keeps its name.
    if (!accepts(() => ids.set(name.toLowerCase(), formatOf("en", name).resolvedOptions().timeZone))) ids.set(name.toLowerCase(), name);
  }
  ids.delete("factory");
  return ids;
}

export function zoneRows(): Rows {
  return { ...Object.fromEntries(ids()), "has offsets": accepts(() => formatOf("en", "+01:00")) };
}

/** For each zone a time and its offset, for each set of names that the zone has had. */
export type Samples = Record<string, [seconds: number, offset: number][]>;

/** Where a zone's name changes in any language, it does in English. */
export function zoneEras(hasGeneric: boolean): { eras: Record<string, Era[]>; samples: Samples } {
  const library = zoneLibrary();
  const found = { eras: {} as Record<string, Era[]>, samples: {} as Samples };
  for (const zone of new Set(ids().values())) {
    if (zone === "UTC" || !accepts(() => formatOf("en", zone))) continue;
    const formats = ["long", ...(hasGeneric ? ["longGeneric"] : [])].map((style) => formatOf("en", zone, style));
    const eras: Era[] = (found.eras[zone] = [[FIRST_SECOND, {}]]);
    const samples: Samples[string] = (found.samples[zone] = []);
    const places = new Map<string, number>();
    const transitions = library("transitions", zone, `${LAST_SECOND}`).split(" ").filter(Boolean).map(Number);
    const bounds = [...new Set([FIRST_SECOND, 0, ...transitions, LAST_SECOND])].sort((a, b) => a - b);

    for (const [at, begin] of bounds.slice(0, -1).entries()) {
      const offset = +library("offset", zone, `${begin}`);
      /** Empty where Node.js has another offset, whose name would be wrong. */
      const namesAt = (seconds: number): string => {
        const names = formats.map((format) => format.format(seconds * 1000));
        const isSameTime = names[0]!.startsWith(new Date((seconds + offset) * 1000).toISOString().slice(11, 16));
        return isSameTime ? names.map((name) => name.slice(6).replace(/^GMT([+-].*)?$/, "GMT")).join() : "";
      };
      const note = (seconds: number, names: string): void => {
        if (names && !places.has(names)) places.set(names, samples.push([seconds, offset]) - 1);
        const place = places.get(names) ?? -1;
        if ((eras.at(-1)![1][offset] ?? place) !== place) eras.push([seconds, {}]);
        eras.at(-1)![1][offset] = place;
      };
      const search = (low: number, atLow: string, high: number, atHigh: string): void => {
        // Generic names depend on other zones, and on the half year before and after.
        if (atLow === atHigh && !(hasGeneric && high > 0 && high - low > 120 * 86_400)) return;
        if (high - low <= 1) return atLow === atHigh ? undefined : note(high, atHigh);
        const middle = Math.floor((low + high) / 2);
        const atMiddle = namesAt(middle);
        search(low, atLow, middle, atMiddle);
        search(middle, atMiddle, high, atHigh);
      };
      const [first, end] = [namesAt(begin), bounds[at + 1]! - 1];
      note(begin, first);
      search(begin, first, end, namesAt(end));
    }
    // An offset without an entry has no name either.
    const isUnnamed = (place: number): boolean => place < 0 || /^GMT(,GMT)?$/.test([...places.keys()][place]!);
    for (const era of eras) era[1] = Object.fromEntries(Object.entries(era[1]).filter(([, place]) => !isUnnamed(place)));
  }
  return found;
}

export function zoneNameRows(id: string, samples: Samples, hasGeneric: boolean): Rows {
  const locale = `${id}-u-nu-latn`;
  const nameAt = (format: Intl.DateTimeFormat, seconds: number): string => format.formatToParts(seconds * 1000).find(({ type }) => type === "timeZoneName")!.value;
  const offsets = ["shortOffset", "longOffset"].map((style): OffsetPatterns => {
    const patternOf = ([zone, year]: [string, number]): string => {
      const fields = ["h", "m", "s"];
      return nameAt(formatOf(locale, zone, style), Date.UTC(year, 0) / 1000).replace(/\d+/g, (digits) => `{${fields.shift()!.repeat(digits.length)}}`);
    };
    const ahead: [string, number][] = [["Etc/GMT-5", 2000], ["Asia/Kolkata", 2000], ["Asia/Tokyo", 1850]];
    const behind: [string, number][] = [["Etc/GMT+5", 2000], ["America/St_Johns", 2000], ["America/New_York", 1850]];
    return [nameAt(formatOf(locale, "UTC", style), 0), ahead.map(patternOf), behind.map(patternOf)];
  });
  const rows: Rows = { offsets };
  const pooled = poolIn(rows, "");
  const styles = ["short", "long", ...(hasGeneric ? ["shortGeneric", "longGeneric"] : [])];
  for (const [zone, times] of Object.entries(samples)) {
    const formats = styles.map((style) => formatOf(locale, zone, style));
    rows[zone] = times.map(([seconds, offset]) =>
      formats.map((format, style) => {
        const name = nameAt(format, seconds);
        return name === offsetText(offsets[style % 2]!, offset) ? 0 : pooled(name);
      }),
    );
  }
  return rows;
}

// The offsets and the names of time zones.

import { engine } from "../../guest/engine.js";
import { data, needOption, table } from "./data.js";
import { ZONE_STYLES } from "./date-pattern.js";
import { inDigits } from "./parts.js";
import { type OffsetPatterns, offsetText } from "./zone-offset.js";

/** From its time in seconds on, each offset of a zone has the names of this place in the zone's row. */
export type Era = [since: number, places: Record<number, number>];

export interface Zone {
  id: string;
  /** In seconds. */
  offsetAt(ms: number): number;
}

export const UTC: Zone = { id: "UTC", offsetAt: () => 0 };

/** The library ends with the year 9999, and the calendar repeats itself after 400 years. */
const LAST_SECONDS = 200e9;
const CYCLE_SECONDS = 146_097 * 86_400;
const NAMES_END_MS = Date.UTC(9999, 11, 31, 23, 59);

export function zoneOf(name: string): Zone {
  if (/^(etc\/)?utc$/i.test(name)) return UTC;
  needOption("timeZone");
  const zones = table("stead:intl/zones")!;
  const [, sign, hours, minutes = "00"] = /^([+-])([01]\d|2[0-3])(?::?([0-5]\d))?$/.exec(name) ?? [];
  if (sign && zones("has offsets")) {
    const offset = (sign === "-" ? -60 : 60) * (+hours! * 60 + +minutes) || 0;
    return { id: `${offset < 0 ? "-" : "+"}${hours}:${minutes}`, offsetAt: () => offset };
  }
  const id = zones<string>(name.toLowerCase());
  if (typeof id !== "string") throw new RangeError(`there is no time zone "${name}"; write it like "Europe/Berlin"`);
  if (id === "UTC") return UTC;
  const offsetAt = (ms: number): number => {
    let seconds = Math.max(Math.floor(ms / 1000), -LAST_SECONDS);
    if (seconds > LAST_SECONDS) seconds = LAST_SECONDS + ((seconds - LAST_SECONDS) % CYCLE_SECONDS);
    return +String.fromCharCode(...engine.library(data.zones!, ["offset", id, `${seconds}`]));
  };
  return { id, offsetAt };
}

/** Gives the name of a zone other than UTC at a time. */
export function namesOf(zone: Zone, locale: string, digits: readonly string[]): (style: number, ms: number) => string {
  const names = table("stead:intl/zone-names", locale)!;
  const eras = table("stead:intl/zone-eras")!<Era[]>(zone.id) ?? [];
  const rows = names<number[][]>(zone.id) ?? [];
  const patterns = names<OffsetPatterns[]>("offsets")!;
  return (style, ms) => {
    if (ms >= NAMES_END_MS) throw new RangeError("a function has no names of time zones after the year 9999; leave out timeZoneName");
    const offset = zone.offsetAt(ms);
    const place = (eras.findLast(([since]) => since * 1000 <= ms) ?? eras[0])?.[1][offset];
    const row = ZONE_STYLES[style]!.endsWith("Offset") ? 0 : rows[place ?? -1]?.[style < 2 ? style : style - 2];
    return row ? names<string>(`${row}`)! : inDigits(offsetText(patterns[style % 2]!, offset), digits);
  };
}

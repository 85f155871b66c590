// Reads a date as V8 does. Beyond ISO 8601 the standard leaves that open, and QuickJS makes a day in 2000 of "0000-00-00".

const ISO_DAY = /^(\d{4}|[+-]\d{6})(?!\d)(?:-(0[1-9]|1[0-2])(?!\d)(?:-(0[1-9]|[12]\d|3[01])(?!\d))?)?/;
const ISO_TIME = /^T(\d\d):(\d\d)(?::(\d\d)(?:\.(\d+))?)?(?:Z|([+-])([01]\d|2[0-3]):?([0-5]\d))?$/i;
/** A number, a word, a comment, spaces, or any other character. */
const TOKEN = /\d+|[^\0-@\s]+|\((?:[^()]|\([^()]*\))*\)?|\s+|[^]/g;
const MONTHS = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const ZONES = new Map(Object.entries({ z: 0, ut: 0, utc: 0, gmt: 0, edt: -4, est: -5, cdt: -5, cst: -6, mdt: -6, mst: -7, pdt: -7, pst: -8 }));
/** Of minutes, seconds and milliseconds, by their place in a time. */
const LIMITS = [0, 60, 60, 1000];

const { UTC } = Date;
const isNumber = (token = ""): boolean => /^\d/.test(token);
const isSign = (token?: string): boolean => token === "+" || token === "-";
const isDay = (value: number): boolean => value >= 1 && value <= 31;
const millisecondsOf = (digits = ""): number => Number(digits.padEnd(3, "0").slice(0, 3));

export function parseDate(text: string): number {
  if (text.startsWith("-000000")) return parseLoosely(text.slice("-000000".length), []);
  const [begin = "", ...parts] = ISO_DAY.exec(text) ?? [];
  const day = parts.filter((part) => part !== undefined).map(Number);
  const rest = text.slice(begin.length);
  if (!begin || (rest && !/^t(?![a-z])/i.test(rest))) return parseLoosely(day.length % 3 ? rest.replace(/^-/, "") : rest, day);
  const time = ISO_TIME.exec(rest || "T00:00");
  if (!time) return NaN;
  const [, hour, minute, second = 0, fraction, sign, zoneHour, zoneMinute] = time;
  const offset = sign ? Number(`${sign}1`) * (Number(zoneHour) * 60 + Number(zoneMinute)) : 0;
  return instantOf(day, [Number(hour), Number(minute), Number(second), millisecondsOf(fraction)], offset);
}

/** `day` has the numbers of the date that were read already. */
function parseLoosely(text: string, day: number[]): number {
  const tokens: string[] = text.toLowerCase().match(TOKEN) ?? [];
  const time: number[] = [];
  let [namedMonth, zoneSign, hasNumber] = [0, 1, day.length > 0];
  let half: string | undefined, zoneHour: number | undefined, zoneMinute: number | undefined;
  let at = 0;
  const skip = (symbol: string): boolean => tokens[at] === symbol && ++at > 0;
  const endTime = (...last: number[]): void => void time.push(...[...last, 0, 0].slice(0, 4 - time.length));
  while (at < tokens.length) {
    const token = tokens[at++]!;
    if (isNumber(token)) {
      const value = Number(token);
      const continuesTime = value < (LIMITS[time.length] ?? 0);
      hasNumber = true;
      if (skip(":")) {
        if (time.push(value) > 4) return NaN;
      } else if (skip(".") && continuesTime) {
        if (!isNumber(tokens[at])) return NaN;
        endTime(value, millisecondsOf(tokens[at++]));
      } else if (zoneHour !== undefined && zoneMinute === undefined && value < 60) {
        zoneMinute = value;
      } else if (continuesTime) {
        endTime(value);
        if (!/^(\s+|[z+-])$/.test(tokens[at] ?? " ")) return NaN;
      } else {
        if (day.push(value) > 3) return NaN;
        skip("-");
      }
    } else if (/^[^\0-@\s]/.test(token)) {
      const [month, zone] = [MONTHS.indexOf(token.slice(0, 3)) + 1, ZONES.get(token)];
      if ((token === "am" || token === "pm") && time.length > 0) half = token;
      else if (month) [namedMonth] = [month, skip("-")];
      else if (zone !== undefined && hasNumber) [zoneSign, zoneHour, zoneMinute] = [zone < 0 ? -1 : 1, Math.abs(zone), 0];
      else if (hasNumber || isNumber(tokens[at])) return NaN;
    } else if (isSign(token) && (time.length > 0 || (zoneHour === 0 && zoneMinute === 0))) {
      const digits = isNumber(tokens[at]) ? tokens[at++]! : "";
      zoneSign = token === "-" ? -1 : 1;
      if (tokens[at] === ":") [zoneHour, zoneMinute] = [Number(digits), undefined];
      else if (digits.length < 1 || digits.length > 4) return NaN;
      else [zoneHour, zoneMinute] = digits.length > 2 ? [Number(digits.slice(0, -2)), Number(digits.slice(-2))] : [Number(digits), 0];
    } else if ((isSign(token) || token === ")") && hasNumber) {
      return NaN;
    }
  }
  if (day.length === 0 || (half && time[0]! > 12)) return NaN;
  if (half) time[0] = (time[0]! % 12) + (half === "pm" ? 12 : 0);
  return instantOf(ordered(day, namedMonth), time, zoneSign * ((zoneHour ?? 0) * 60 + (zoneMinute ?? 0)));
}

/** Year, month and day. What cannot be a day is the year; otherwise the order is the American one. */
function ordered([first = 1, second = 1, third = 1]: number[], namedMonth: number): number[] {
  const [year, ...rest] = namedMonth ? (isDay(first) ? [second, namedMonth, first] : [first, namedMonth, second]) : isDay(first) ? [third, first, second] : [first, second, third];
  return [year! < 0 || year! > 99 ? year! : year! + (year! < 50 ? 2000 : 1900), ...rest];
}

function instantOf([year = 0, month = 1, day = 1]: number[], [hour = 0, minute = 0, second = 0, ms = 0]: number[], offsetMinutes: number): number {
  const isTime = hour === 24 ? minute + second + ms === 0 : hour < 24 && minute < 60 && second < 60 && ms < 1000;
  if (!isTime || !isDay(day) || month < 1 || month > 12) return NaN;
  // `UTC` takes a year up to 99 for one after 1900, so the months count from 100 years later.
  const shift = year >= 0 && year < 100 ? 100 : 0;
  return UTC(year + shift, month - 1 - 12 * shift, day, hour, minute - offsetMinutes, second, ms);
}

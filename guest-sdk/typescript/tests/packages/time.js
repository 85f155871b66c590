// Dates, zones, and waiting.

import { TZDate } from "@date-fns/tz";
import { CronExpressionParser } from "cron-parser";
import { addBusinessDays, addDays, differenceInDays, format, formatDistance, parseISO } from "date-fns";
import dayjs from "dayjs";
import timezone from "dayjs/plugin/timezone.js";
import utc from "dayjs/plugin/utc.js";
import { DateTime } from "luxon";
import moment from "moment";
import ms from "ms";
import pLimit from "p-limit";
import pRetry from "p-retry";
import { firstValueFrom, interval, map, take, toArray } from "rxjs";
import { Temporal } from "temporal-polyfill";

/** The day before Berlin's clocks change. */
const NOON = "2024-03-30T11:00:00Z";

export const cases = {
  "date-fns": () => [format(addBusinessDays(new Date(2024, 2, 29), 2), "EEEE, do MMMM yyyy"), differenceInDays(parseISO(NOON), parseISO("2024-01-01T11:00:00Z")), formatDistance(0, 5e6)],
  "@date-fns/tz": () => format(addDays(new TZDate(NOON, "Europe/Berlin"), 1), "yyyy-MM-dd HH:mm xxx"),
  dayjs() {
    dayjs.extend(utc);
    dayjs.extend(timezone);
    return [dayjs.utc(NOON).add(1, "month").format(), dayjs(NOON).tz("America/New_York").format(), dayjs.tz("2024-07-01 09:00", "Europe/Berlin").toISOString()];
  },
  luxon() {
    const next = DateTime.fromISO(NOON, { zone: "Europe/Berlin", locale: "en-US" }).plus({ days: 1 });
    return [next.toISO(), next.toLocaleString(DateTime.DATE_FULL), next.toFormat("cccc, LLL d"), next.diff(DateTime.fromISO(NOON), "hours").hours];
  },
  moment: () => [moment.utc(NOON).endOf("month").format("LLLL"), moment.utc("31.12.2024", "DD.MM.YYYY").isoWeek(), moment.duration(90, "minutes").humanize()],
  "temporal-polyfill": () => [Temporal.Instant.from(NOON).toZonedDateTimeISO("Europe/Berlin").add({ days: 1 }).toString(), Temporal.PlainDate.from("2024-01-31").add({ months: 1 }).toString()],
  "cron-parser": () => CronExpressionParser.parse("0 6 * * *", { currentDate: "2024-03-29T12:00:00Z", tz: "Europe/Berlin" }).take(2).map((date) => date.toISOString()),
  ms: () => [ms("2.5 hours"), ms(90_000, { long: true })],
  rxjs: () => firstValueFrom(interval(1).pipe(map((count) => count * 2), take(3), toArray())),
  async "p-limit"() {
    const limit = pLimit(2);
    const run = () => new Promise((resolve) => setTimeout(resolve, 1, limit.activeCount <= 2));
    return Promise.all([1, 2, 3, 4].map(() => limit(run)));
  },
  "p-retry": () => pRetry((attempt) => (attempt < 3 ? Promise.reject(new Error("not yet")) : attempt), { minTimeout: 1 }),
};

export const use = (name) => cases[name]();

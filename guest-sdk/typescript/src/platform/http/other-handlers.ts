// The handlers that Cloudflare Workers calls beside `fetch`. Stead calls none of them.

const USE_LOGS = "read `stead logs`, or export traces with OpenTelemetry";

/** Each with what replaces it. */
export const OTHER_HANDLERS: ReadonlyMap<string, string> = new Map([
  ["scheduled", "give a method of an action the option (stead.cron)"],
  ["queue", "write a consumer of a journal or of a broker's topic, or send the work as an effect"],
  ["email", "have your mail provider post each message to a route of fetch"],
  ["tail", USE_LOGS],
  ["tailStream", USE_LOGS],
]);

/** Takes the entry's default export. It runs during the build, which shows what it prints. */
export function warnOfOtherHandlers(exported: unknown): void {
  for (const each of [exported].flat() as (Record<string, unknown> | undefined)[]) {
    // `http(app)` keeps the app as its `code`.
    const app = each?.["action"] ? (each["code"] as typeof each) : each;
    for (const [name, advice] of OTHER_HANDLERS) {
      if (typeof app?.[name] !== "function") continue;
      console.error(`warning: the default export has the handler ${name}, which Stead never calls; ${advice}`);
    }
  }
}

// Seeded calls of all services, with options in every combination.

import { Random } from "../../../src/random.js";

export type Call = [kind: string, locale: string, options: object, ...values: unknown[]];

export const OPTIONS = "timeZone timeZoneName timeStyle dayPeriod formatRange currency unit compact kilometer-per-hour byte-per-second".split(" ");

/** None has had new rules lately, so the zone data of any Node.js since 20 agrees with the SDK's. */
const ZONES = `UTC Europe/Berlin Europe/London Europe/Dublin Europe/Moscow America/New_York America/Los_Angeles America/Phoenix America/St_Johns
  America/Sao_Paulo Asia/Kolkata asia/kathmandu Asia/Tokyo Asia/Shanghai Australia/Lord_Howe Australia/Adelaide Pacific/Chatham Pacific/Apia
  Africa/Monrovia Africa/Nairobi US/Central Etc/GMT+5 GMT`.split(/\s+/);
/** Both changes of the clocks in Europe, America and on Lord Howe, a day that Samoa skipped, and the ends of the range. */
const INSTANTS = `2026-03-29T01:00Z 2026-10-25T01:00Z 2026-03-08T07:00Z 2026-11-01T06:00Z 2026-04-04T15:00Z 2026-10-03T15:30Z 2011-12-30T10:00Z
  1970-01-01T00:00Z 1945-05-24T00:00Z 1883-11-18T17:00Z 2038-01-19T03:14:08Z 2050-03-27T01:00Z 2024-02-29T12:00Z 2025-01-01T00:00Z
  1500-03-01T00:00Z 0001-01-01T00:00Z -000500-06-01T00:00Z +020000-07-01T00:00Z`.split(/\s+/).map(Date.parse);
const NUMBERS = [0, 1, 2, 3, 5, 11, 21, 100, 0.5, 1.5, 2.5, 1.005, 0.000123, 999.5, 999.9995, 1000, 1234, 12345.678, 999_999, 1e6, 2e6, 1e9, 1.5e12, 1e21, 1e-7];
const SPECIAL = [{ number: "NaN" }, { number: "Infinity" }, { number: "-Infinity" }, { number: "-0" }, { bigint: "-123456789012345678901234" }, "12345678901234567890.125"];
const CURRENCIES = "USD EUR GBP JPY CHF INR BRL SEK TRY RUB CNY KWD EGP AED CAD PLN XAF BTC".split(" ");
const WORDS = `a A ä Ä ae af b Zoe zoe Émile émile emile å ö o z ß ss ı i I İ ch cz d ll ñ n item2 item10 item02 co-op coop _x 1 ё е Я а ع ا अ क
  あ ア ぁ 漢 中 阿 가 😀 e\u0301 é côte coté`.split(/\s+/);
const TEXTS = [
  "Hello, world! It's 3.14 e.g. here. Mr. Smith can't; isn't it?  Yes.\r\nNo", "👩‍👩‍👧‍👦🇩🇪🇫🇷e\u0301👍🏽", "नमस्ते दुनिया। क्षत्रिय", "Größe İstanbul ıI ÌÍ į\u0301 ΟΔΟΣ",
  "Привет, мир. مرحبا بالعالم", "άδικος, ή Μάιος ευφυΐα", "한국어 문장", "", "a_b x1 $5,000.50 foo-bar",
];
const TAGS = "EN-us zh-TW zh-hant-hk sr-ME iw in-ID sh und de-1996 es-419 ja-u-ca-japanese de-DE-u-kn-true-co-phonebk en-x-private pt-PT en_US e en-US-US tl de-DD".split(" ");
const STYLES = ["long", "short", "narrow"];

export function matrix(locales: readonly string[], count: number, seed: bigint): Call[] {
  const random = new Random(seed);
  const below = (limit: number) => Math.floor(random.fraction() * limit);
  const one = <T>(values: readonly T[]): T => values[below(values.length)]!;
  const maybe = <T>(share: number, values: readonly T[]) => (random.fraction() < share ? one(values) : undefined);
  const digits = ["numeric", "2-digit"];

  const instant = () => (below(2) ? one(INSTANTS) + one([-1, 0, 1, 36e5, -18e5]) : Math.floor((random.fraction() - 0.3) * 4e12));
  const zoneName = (share: number) => maybe(share, ["short", "long", "shortOffset", "longOffset", "shortGeneric", "longGeneric"]);
  const date = () => ({ weekday: maybe(0.3, STYLES), era: maybe(0.1, STYLES), year: maybe(0.7, digits), month: maybe(0.8, [...digits, ...STYLES]), day: maybe(0.8, digits) });
  const time = () => {
    const second = maybe(0.5, digits);
    const rare = below(2) ? { timeZoneName: zoneName(0.5) } : { dayPeriod: maybe(0.2, STYLES) };
    return { hour: one(digits), minute: maybe(second ? 1 : 0.8, digits), second, fractionalSecondDigits: second && maybe(0.1, [1, 2, 3]), ...rare };
  };
  const styled = () => ({ dateStyle: maybe(0.7, ["full", "long", "medium", "short"]), timeStyle: maybe(0.7, ["full", "long", "medium", "short"]) });
  const dateOptions = () => ({
    ...one([date, time, styled, () => ({ ...date(), ...time() }), () => ({ weekday: one(STYLES), ...time() }), () => ({ timeZoneName: zoneName(0.5) })])(),
    timeZone: one(ZONES),
    hour12: maybe(0.15, [true, false]),
    hourCycle: maybe(0.15, ["h11", "h12", "h23", "h24"]),
    numberingSystem: maybe(0.05, ["latn"]),
  });

  const amount = () => one([1, 1, -1]) * (below(2) ? one(NUMBERS) : +(10 ** (random.fraction() * 18 - 3)).toPrecision(1 + below(9)));
  const precision = () =>
    one<() => object>([
      () => ({}),
      () => ({}),
      () => ({ minimumFractionDigits: maybe(0.5, [0, 1, 2]), maximumFractionDigits: maybe(0.7, [0, 2, 5]) }),
      () => ({ minimumSignificantDigits: maybe(0.5, [1, 3]), maximumSignificantDigits: one([1, 3, 4]) }),
      () => ({ maximumSignificantDigits: one([1, 3]), maximumFractionDigits: one([0, 2]), roundingPriority: one(["morePrecision", "lessPrecision"]) }),
      () => ({ minimumFractionDigits: 2, maximumFractionDigits: 2, roundingIncrement: one([5, 25, 10, 1000]) }),
    ])();
  const numberOptions = () => ({
    ...one<() => object>([
      () => ({}),
      () => ({ style: "percent" }),
      () => ({ style: "currency", currency: one(below(3) ? CURRENCIES : Intl.supportedValuesOf("currency")), currencyDisplay: maybe(0.5, ["code", "name", "narrowSymbol"]), currencySign: maybe(0.3, ["accounting"]) }),
      () => ({ style: "unit", unit: one(below(4) ? Intl.supportedValuesOf("unit") : ["percent", "kilometer-per-hour", "byte-per-second"]), unitDisplay: maybe(0.7, STYLES) }),
    ])(),
    ...precision(),
    notation: maybe(0.4, ["compact", "compact", "compact", "scientific", "engineering"]),
    compactDisplay: maybe(0.5, ["long"]),
    signDisplay: maybe(0.3, ["never", "always", "exceptZero", "negative"]),
    useGrouping: maybe(0.2, [false, true, "min2", "auto"]),
    minimumIntegerDigits: maybe(0.1, [2, 5]),
    roundingMode: maybe(0.3, ["ceil", "floor", "expand", "trunc", "halfCeil", "halfFloor", "halfTrunc", "halfEven"]),
    trailingZeroDisplay: maybe(0.1, ["stripIfInteger"]),
    numberingSystem: maybe(0.05, ["latn"]),
  });
  const collation = () => ({
    usage: maybe(0.1, ["search"]),
    sensitivity: maybe(0.5, ["base", "accent", "case"]),
    numeric: maybe(0.3, [true, false]),
    caseFirst: maybe(0.3, ["upper", "lower", "false"]),
    ignorePunctuation: maybe(0.2, [true, false]),
    collation: maybe(0.15, ["phonebk", "stroke", "trad", "emoji", "pinyin"]),
  });
  const plurals = () => ({ type: maybe(0.3, ["ordinal"]), minimumFractionDigits: maybe(0.2, [1, 2]), maximumSignificantDigits: maybe(0.1, [1, 2]) });
  const named = () => one([["region", "DE us 419 QQ GB"], ["language", "de fr en-GB pt-BR zh-Hant qq"], ["currency", "EUR usd"], ["script", "Latn cyrl"], ["calendar", "gregory"], ["dateTimeField", "year weekOfYear"]]);
  const several = <T>(values: readonly T[], most: number) => Array.from({ length: below(most + 1) }, () => one(values));
  const keywords = () => maybe(0.3, ["-u-hc-h23", "-u-nu-latn", "-u-kn", "-u-ca-gregory", "-u-kf-upper-co-phonebk"]) ?? "";

  const makers: [weight: number, (locale: string) => Call][] = [
    [8, (locale) => ["date", locale, dateOptions(), instant()]],
    [2, (locale) => ["dateMethod", locale, dateOptions(), instant(), below(3)]],
    [3, (locale) => ["zone", locale, { timeZone: one(ZONES), timeZoneName: zoneName(1), hour: "numeric", minute: "numeric" }, instant()]],
    [3, (locale, start = instant()) => ["dateRange", locale, dateOptions(), start, start + Math.floor(10 ** (random.fraction() * 9 + 2))]],
    [10, (locale) => ["number", locale, numberOptions(), below(10) ? amount() : one(SPECIAL)]],
    [2, (locale, start = amount()) => ["numberRange", locale, numberOptions(), start, one([start, start * 2, amount()])]],
    [2, (locale) => ["sort", locale, collation(), several(WORDS, 12)]],
    [1, (locale) => ["plural", locale, plurals(), amount(), amount()]],
    [1, (locale) => ["relative", locale, { style: one(STYLES), numeric: maybe(0.5, ["auto"]) }, one([amount(), below(5) - 2, { number: "-0" }]), one(["year", "quarter", "months", "week", "day", "hours", "minute", "second"])]],
    [1, (locale) => ["list", locale, { style: one(STYLES), type: one(["conjunction", "disjunction", "unit"]) }, several(["Ada", "Iris", "hielo", "ocho", "11", "אב"], 5)]],
    [1, (locale, [type, codes] = named()) => ["name", locale, { type, style: one(STYLES), fallback: maybe(0.3, ["none"]), languageDisplay: maybe(0.3, ["standard"]) }, one(codes!.split(" "))]],
    [1, (locale) => ["segments", locale, { granularity: one(["grapheme", "word", "sentence"]) }, one(TEXTS)]],
    [0.5, (locale) => ["letterCase", one([locale, "tr", "lt", "el", "az-AZ"]), {}, one(TEXTS)]],
    [0.5, (locale) => ["locale", one([locale, ...TAGS]), { region: maybe(0.2, ["CH"]), hourCycle: maybe(0.2, ["h12"]), numeric: maybe(0.2, [true, false]) }]],
    [1, (locale) => ["resolved", locale + keywords(), dateOptions(), "DateTimeFormat"]],
    [1, (locale) => ["resolved", locale + keywords(), numberOptions(), "NumberFormat"]],
    [0.5, (locale) => ["resolved", locale + keywords(), collation(), "Collator"]],
    [0.5, (locale) => ["resolved", locale + keywords(), {}, one(["PluralRules", "RelativeTimeFormat", "ListFormat", "Segmenter"])]],
  ];
  const total = makers.reduce((sum, [weight]) => sum + weight, 0);
  const calls = makers.flatMap(([weight, make]) => Array.from({ length: Math.round((count * weight) / total) }, () => make(one(locales))));
  return JSON.parse(JSON.stringify(calls));
}

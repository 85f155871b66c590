// Makes the calls of `matrix.ts`, in the engine and in Node. It names everything, so that the build leaves nothing out.

const { DateTimeFormat, NumberFormat, Collator, PluralRules, RelativeTimeFormat, ListFormat, DisplayNames, Segmenter, Locale } = Intl;
const SERVICES = { DateTimeFormat, NumberFormat, Collator, PluralRules, RelativeTimeFormat, ListFormat, DisplayNames, Segmenter };

const number = (value) => (typeof value === "object" ? (value.bigint ? BigInt(value.bigint) : Number(value.number)) : value);
const both = (service, method, ...values) => [service[method](...values), service[`${method}ToParts`](...values)];

const CALLS = {
  date: (locale, options, ms) => both(new DateTimeFormat(locale, options), "format", ms),
  dateRange: (locale, options, start, end) => both(new DateTimeFormat(locale, options), "formatRange", start, end),
  dateMethod: (locale, options, ms, kind) => {
    const date = new Date(ms);
    return [date.toLocaleString, date.toLocaleDateString, date.toLocaleTimeString][kind].call(date, locale, options);
  },
  zone: (locale, options, ms) => new DateTimeFormat(locale, options).format(ms),
  number: (locale, options, value) => both(new NumberFormat(locale, options), "format", number(value)),
  numberRange: (locale, options, start, end) => {
    const [text, parts] = both(new NumberFormat(locale, options), "formatRange", start, end);
    // ICU misplaces the ends if it has put a space beside a currency.
    return [text, options.currency && parts.some(({ value }) => value.includes("\u00a0")) ? parts.filter(({ type }) => type !== "literal").map(({ value }) => value) : parts];
  },
  sort: (locale, options, texts) => texts.map((text, at) => text.localeCompare(texts.at(at - 1), locale, options)).join() + texts.toSorted(new Collator(locale, options).compare),
  plural: (locale, options, value, end) => {
    const rules = new PluralRules(locale, options);
    return [rules.select(value), options.type === "ordinal" || rules.selectRange(value, end)];
  },
  relative: (locale, options, value, unit) => both(new RelativeTimeFormat(locale, options), "format", number(value), unit),
  list: (locale, options, items) => both(new ListFormat(locale, options), "format", items),
  name: (locale, options, code) => new DisplayNames(locale, options).of(code),
  segments: (locale, options, text) => [...new Segmenter(locale, options).segment(text)].map(({ segment, index, isWordLike }) => [segment, index, isWordLike]),
  letterCase: (locale, _, text) => [text.toLocaleUpperCase(locale), text.toLocaleLowerCase(locale)],
  locale: (tag, options) => {
    const locale = new Locale(tag, options);
    const members = "baseName language script region calendar caseFirst collation hourCycle numeric numberingSystem".split(" ");
    return [`${locale} ${locale.maximize()} ${locale.minimize()}`, Intl.getCanonicalLocales(tag), members.map((name) => locale[name])];
  },
  resolved: (locale, options, service) => {
    // Later versions of Node.js report the rounding of plural rules too.
    const entries = Object.entries(new SERVICES[service](locale, options).resolvedOptions());
    const isNew = (name) => service === "PluralRules" && /^(rounding|trailing|notation)/.test(name);
    // V8 takes the letters of a word in a pattern, such as "um", for components, and may lose trailingZeroDisplay and the priority beside it.
    const isMisreported = (name) =>
      (/^(year|month|day|minute|second|weekday|dayPeriod|timeZoneName|era)$/.test(name) && !options[name] && options.hour) || (/^(roundingPriority|trailingZeroDisplay)$/.test(name) && options.trailingZeroDisplay);
    return entries.filter(([name]) => !isNew(name) && !isMisreported(name)).sort();
  },
};

/** The result of each call as JSON, or its error. */
export function results(calls) {
  return calls.map(([kind, ...values]) => {
    try {
      return JSON.stringify(CALLS[kind](...values)) ?? "undefined";
    } catch (error) {
      return /^(a function|this module|the build|the plural rules of a function) /.test(error.message) ? `refused: ${error.message}` : error.name;
    }
  });
}

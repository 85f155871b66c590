import type { Provided } from "../provided.js";

export const PROVIDED: readonly Provided[] = [
  { module: "intl/namespace.js", globals: ["Intl"] },
  { module: "intl/date-time-format.js", members: ["DateTimeFormat", "toLocaleString", "toLocaleDateString", "toLocaleTimeString"] },
  { module: "intl/number-format.js", members: ["NumberFormat", "toLocaleString"] },
  { module: "intl/arrays.js", members: ["toLocaleString"] },
  { module: "intl/collator.js", members: ["Collator", "localeCompare"] },
  { module: "intl/case.js", members: ["toLocaleUpperCase", "toLocaleLowerCase"] },
  { module: "intl/plural-rules.js", members: ["PluralRules"] },
  { module: "intl/relative-time-format.js", members: ["RelativeTimeFormat"] },
  { module: "intl/list-format.js", members: ["ListFormat"] },
  { module: "intl/display-names.js", members: ["DisplayNames"] },
  { module: "intl/locale.js", members: ["Locale", "getCanonicalLocales"] },
  { module: "intl/segmenter.js", members: ["Segmenter"] },
  { module: "intl/supported-values.js", members: ["supportedValuesOf"] },
];

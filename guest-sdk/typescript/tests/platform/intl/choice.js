// A project that lists no locale and names few options.

export const literal = () => [(1234.5).toLocaleString("fr"), [1e3, null, 2n].toLocaleString("fr-FR"), ["z", "ä"].sort((a, b) => a.localeCompare(b, "fr"))];
export const usual = () => [new Date(0).toLocaleDateString(), Intl.NumberFormat().resolvedOptions().locale, Intl.DateTimeFormat() instanceof Intl.DateTimeFormat];
export const date = (locale, options) => new Date(0).toLocaleString(locale, options);
export const number = (locale, options) => (1).toLocaleString(locale, options);
export const service = (name) => new Intl[name]();

// `Intl.supportedValuesOf`

import { table } from "./data.js";
import { define, Intl } from "./namespace.js";

define(Intl, "supportedValuesOf", (key: unknown): string[] => {
  const values = table("stead:intl/values")!<string[]>(`${key}`);
  if (!values) throw new RangeError(`there are no values of "${key}", only of calendar, collation, currency, numberingSystem, timeZone and unit`);
  return values;
});

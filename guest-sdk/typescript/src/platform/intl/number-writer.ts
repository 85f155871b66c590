// Writes numbers as the options of `Intl.NumberFormat` say.

import { data, needOption, type Table } from "./data.js";
import { type Decimal, digitOptions, digitsOf, magnitudeOf, plainOf, readRounding, round, type Rounded, shifted } from "./decimal.js";
import { readMatcher, Requested } from "./locales.js";
import { around, type Body, type Compact, type Currency, type NumberLocale, partsOf, type Plurals, type Signs, UNKNOWN_CURRENCY } from "./number-template.js";
import { choice, identifier, type Options, optionsOf, text, withoutUndefined } from "./options.js";
import { inDigits, merged, type Part } from "./parts.js";

/** A number in the layers that the ends of a range may share. */
export interface Written {
  digits: Part[];
  /** The sign, the symbol and the compact word. */
  affixes: Part[];
  /** The same with a sign that the number is approximate. */
  approximate(): Part[];
  /** Equal for two numbers with the same affixes. The plural of a compact word counts. */
  kind: string;
  category: string;
}

export interface NumberWriter {
  id: string;
  dash: string;
  resolved(): Options;
  write(value: Decimal): Written;
  /** Puts the name of the unit or the currency around a number. */
  named(parts: Part[], category: string): Part[];
  parts(value: Decimal): Part[];
}

export function numberWriter(locales: unknown, given: unknown): NumberWriter {
  const requested = new Requested(locales);
  const options = optionsOf(given);
  readMatcher(options);
  const numberingSystem = requested.setting("nu", identifier(options, "numberingSystem")) ?? requested.contained.numberingSystem;
  const rows = requested.variant("stead:intl/numbers", numberingSystem);
  const locale = rows<NumberLocale>("locale")!;
  const notation = choice(options, "notation", ["standard", "scientific", "engineering", "compact"]) ?? "standard";
  const isCompact = notation === "compact";
  const signDisplay = choice(options, "signDisplay", ["auto", "never", "always", "exceptZero", "negative"]) ?? "auto";
  const style = readStyle(options, rows, isCompact, signDisplay);
  const rounding = readRounding(options, ...style.fractionDigits, isCompact);
  const compactDisplay = choice(options, "compactDisplay", ["short", "long"]) ?? "short";
  const useGrouping = readGrouping(options, isCompact ? "min2" : "auto");
  if (isCompact) needOption("compact");
  if (notation !== "standard" && rounding.roundingIncrement !== 1) throw new RangeError(`a function has no roundingIncrement in the notation ${notation}; leave it out`);

  const body = rows<Body>(`body ${style.body}`)!;
  const compact = isCompact ? rows<Compact>(`${compactDisplay} ${style.body}`)! : undefined;
  const [pluralOf] = data.plurals[requested.contained.id]!;
  const usualGrouping = Math.max(locale.grouping, isCompact || useGrouping === "min2" ? 2 : 1);
  const leastGrouped = body.sizes[0] + (useGrouping === "always" ? 1 : useGrouping ? usualGrouping : Infinity);
  const signs: Signs[] = [];
  const compactAt = (magnitude: number) => compact![Math.max(0, Math.min(magnitude, compact!.length - 1))]!;

  function shiftAt(magnitude: number): number {
    if (notation === "standard") return 0;
    return compact ? compactAt(magnitude)[0] : notation === "scientific" ? magnitude : Math.floor(magnitude / 3) * 3;
  }

  /** Rounding may carry a number into the next magnitude, as 999,999 into 1M. */
  function scaled(value: Decimal): [Rounded, shift: number] {
    const shift = shiftAt(magnitudeOf(value));
    const rounded = round(shifted(value, -shift), rounding);
    const next = rounded.units === 0n ? shift : shiftAt(magnitudeOf(rounded) + shift);
    return next === shift ? [rounded, shift] : [round(shifted(rounded, shift - next), rounding), next];
  }

  function digitParts({ whole, fraction, special }: Rounded, shift: number): Part[] {
    if (special) return [{ type: special, value: locale[special] }];
    const part = (type: string, digits: string): Part => ({ type, value: inDigits(digits, locale.digits) });
    const parts: Part[] = [];
    let rest = whole.padStart(rounding.minimumIntegerDigits, "0");
    if (rest.length >= leastGrouped) {
      for (let [size] = body.sizes; rest.length > size; size = body.sizes[1]) {
        parts.push(part("integer", rest.slice(-size)), { type: "group", value: body.group });
        rest = rest.slice(0, -size);
      }
    }
    parts.push(part("integer", rest));
    parts.reverse();
    if (fraction) parts.push({ type: "decimal", value: body.decimal }, part("fraction", fraction));
    if (notation !== "standard" && !isCompact) parts.push(...partsOf(locale.exponents[shift < 0 ? 1 : 0]), part("exponentInteger", `${Math.abs(shift)}`));
    return parts;
  }

  function write(value: Decimal): Written {
    const [rounded, shift] = scaled(shifted(value, style.shift));
    if (shift < 0 && Object.keys(style.names ?? {}).length > 1) throw new RangeError("a function cannot choose the plural of a name after a negative exponent; use a symbol");
    const isZero = rounded.units === 0n && rounded.special !== "infinity";
    const hasSign = signDisplay !== "never" && !(isZero && (signDisplay === "exceptZero" || signDisplay === "negative"));
    const sign = !hasSign ? 0 : rounded.isNegative ? 1 : signDisplay === "always" || signDisplay === "exceptZero" ? 2 : 0;
    let row = rounded.special ? body.special : body.finite;
    if (compact && !rounded.special) {
      const [, forms] = compactAt(rounded.units === 0n ? 0 : magnitudeOf(rounded) + shift);
      row = (rounded.whole === "1" && !/[1-9]/.test(rounded.fraction) ? forms["1"] : undefined) ?? forms[pluralOf(plainOf(rounded), 0)] ?? forms.other;
    }
    const affixes = (place: number): Part[] => {
      const parts = partsOf((signs[row] ??= rows<Signs>(`signs ${row}`)!)[place]!, style.symbol);
      return style.isPercentUnit ? parts.map((part) => (part.type === "percentSign" ? { ...part, type: "unit" } : part)) : parts;
    };
    const category = rounded.special ? "other" : pluralOf(plainOf(shift === 0 ? rounded : digitsOf(shifted(rounded, shift))), shift);
    return { digits: digitParts(rounded, shift), affixes: affixes(sign), approximate: () => affixes(sign + 3), kind: `${row} ${sign}`, category };
  }

  const named = (parts: Part[], category: string): Part[] => (style.names ? around(partsOf(style.names[category] ?? style.names.other), parts) : parts);

  return {
    id: requested.contained.id,
    dash: locale.dash,
    write,
    named,
    parts(value) {
      const { digits, affixes, category } = write(value);
      return merged(named(around(affixes, digits), category));
    },
    resolved() {
      const { roundingIncrement, roundingMode, roundingPriority, trailingZeroDisplay } = rounding;
      return withoutUndefined({
        locale: requested.resolved("NumberFormat"),
        numberingSystem,
        ...style.resolved,
        ...digitOptions(rounding),
        ...{ useGrouping, notation, compactDisplay: isCompact ? compactDisplay : undefined, signDisplay },
        ...{ roundingIncrement, roundingMode, roundingPriority, trailingZeroDisplay },
      });
    },
  };
}

interface Style {
  resolved: Options;
  body: string;
  fractionDigits: [least: number, most: number];
  shift: number;
  symbol?: string;
  names?: Plurals<string>;
  isPercentUnit?: boolean;
}

function readStyle(options: Options, rows: Table, isCompact: boolean, signDisplay: string): Style {
  const style = choice(options, "style", ["decimal", "percent", "currency", "unit"]) ?? "decimal";
  const currency = text(options, "currency")?.toUpperCase();
  if (currency !== undefined && !/^[A-Z]{3}$/.test(currency)) throw new RangeError(`the option currency is "${currency}", not a code like "EUR"`);
  const currencyDisplay = choice(options, "currencyDisplay", ["code", "symbol", "narrowSymbol", "name"]) ?? "symbol";
  const chosenSign = choice(options, "currencySign", ["standard", "accounting"]) ?? "standard";
  const currencySign = signDisplay === "never" ? "standard" : chosenSign;
  const unit = text(options, "unit");
  const unitDisplay = choice(options, "unitDisplay", ["short", "narrow", "long"]) ?? "short";
  const plain: Style = { resolved: { style }, body: "decimal", fractionDigits: [0, 3], shift: 0 };
  if (style === "decimal") return plain;
  const percent = (display: string): Partial<Style> => (isCompact ? { names: rows(`compact percent ${display}`)! } : { body: "percent" });
  if (style === "percent") return { ...plain, ...percent("short"), fractionDigits: [0, 0], shift: 2 };
  if (options[style] === undefined) throw new TypeError(`the style ${style} needs the option ${style}`);
  needOption(style);

  if (style === "unit") {
    const resolved = { style, unit, unitDisplay };
    if (unit === "percent" && unitDisplay !== "long") return { ...plain, ...percent(unitDisplay), resolved, isPercentUnit: true };
    const names = rows<Plurals<string>>(`unit ${unit} ${unitDisplay}`);
    if (names) return { ...plain, resolved, names };
    const halves = unit!.split("-per-");
    if (halves.length === 2 && halves.every((half) => rows(`unit ${half} short`))) needOption(unit!);
    throw new RangeError(`there is no unit "${unit}"; Intl.supportedValuesOf("unit") lists them`);
  }
  const known = rows<Currency>(`currency ${currency}`);
  const found: Currency = known ?? JSON.parse(JSON.stringify(rows(`currency ${UNKNOWN_CURRENCY}`)).replaceAll(UNKNOWN_CURRENCY, currency!));
  const money: Style = { ...plain, resolved: { style, currency, currencyDisplay, currencySign }, fractionDigits: [found.digits, found.digits] };
  const [shown, row] = found[currencyDisplay];
  const body = `${currencySign} ${row}`;
  return typeof shown === "string" ? { ...money, body, symbol: shown } : { ...money, body, names: shown };
}

function readGrouping(options: Options, usual: string): string | false {
  const value = options["useGrouping"];
  if (value === undefined || value === "true" || value === "false") return usual;
  return value === true ? "always" : value ? choice(options, "useGrouping", ["min2", "auto", "always"])! : false;
}

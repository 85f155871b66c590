// Exact decimal numbers, and the rounding that the options of ECMA-402 ask for.

import { table } from "./data.js";
import { choice, integer, type Options } from "./options.js";

/** `units` × 10 ^ `exponent`. `special` is there if the number is not finite. */
export interface Decimal {
  isNegative: boolean;
  units: bigint;
  exponent: number;
  special?: "nan" | "infinity";
}

const DECIMAL = /^([+-]?)(\d*)\.?(\d*)(?:e([+-]?\d+))?$/i;

/** A string keeps all of its digits, and a number has the shortest that identify it. */
export function decimalOf(given: unknown): Decimal {
  const value = given instanceof String || given instanceof BigInt ? given.valueOf() : given;
  if (typeof value === "bigint") return { isNegative: value < 0n, units: value < 0n ? -value : value, exponent: 0 };
  const number = +(value as number);
  const isNegative = number < 0 || Object.is(number, -0);
  if (!Number.isFinite(number)) return { isNegative, units: 0n, exponent: 0, special: Number.isNaN(number) ? "nan" : "infinity" };
  if (number === 0) return { isNegative, units: 0n, exponent: 0 };
  const written = typeof value === "string" ? value.trim() : `${number}`;
  const [, , whole, fraction, exponent = 0] = DECIMAL.exec(written) ?? [];
  if (whole === undefined) return decimalOf(BigInt(written));
  return { isNegative, units: BigInt(whole + fraction), exponent: +exponent - fraction!.length };
}

/** The power of ten of the first digit. */
export function magnitudeOf({ units, exponent }: Decimal): number {
  return units === 0n ? 0 : `${units}`.length - 1 + exponent;
}

export function shifted(value: Decimal, places: number): Decimal {
  return { ...value, exponent: value.exponent + places };
}

const MODES = ["ceil", "floor", "expand", "trunc", "halfCeil", "halfFloor", "halfExpand", "halfTrunc", "halfEven"] as const;
const INCREMENTS = [1, 2, 5, 10, 20, 25, 50, 100, 200, 250, 500, 1000, 2000, 2500, 5000];

export interface Rounding {
  minimumIntegerDigits: number;
  minimumFractionDigits?: number;
  maximumFractionDigits?: number;
  minimumSignificantDigits?: number;
  maximumSignificantDigits?: number;
  roundingMode: (typeof MODES)[number];
  roundingIncrement: number;
  trailingZeroDisplay: string;
  roundingPriority: string;
}

/** `least` and `most` are the usual counts of fraction digits. */
export function readRounding(options: Options, least: number, most: number, isCompact: boolean): Rounding {
  const rounding: Rounding = {
    minimumIntegerDigits: integer(options, "minimumIntegerDigits", 1, 21) ?? 1,
    roundingIncrement: integer(options, "roundingIncrement", 1, 5000) ?? 1,
    roundingMode: choice(options, "roundingMode", MODES) ?? "halfExpand",
    roundingPriority: choice(options, "roundingPriority", ["auto", "morePrecision", "lessPrecision"]) ?? "auto",
    trailingZeroDisplay: choice(options, "trailingZeroDisplay", ["auto", "stripIfInteger"]) ?? "auto",
  };
  const hasIncrement = rounding.roundingIncrement !== 1;
  if (!INCREMENTS.includes(rounding.roundingIncrement)) throw new RangeError(`the option roundingIncrement is not one of ${INCREMENTS.join(", ")}`);
  const has = (kind: string): boolean => options[`minimum${kind}Digits`] !== undefined || options[`maximum${kind}Digits`] !== undefined;
  const [hasSignificant, hasFraction, isAuto] = [has("Significant"), has("Fraction"), rounding.roundingPriority === "auto"];

  if (hasSignificant || !isAuto) {
    rounding.minimumSignificantDigits = integer(options, "minimumSignificantDigits", 1, 21) ?? 1;
    rounding.maximumSignificantDigits = integer(options, "maximumSignificantDigits", rounding.minimumSignificantDigits, 21) ?? 21;
  }
  if (isAuto && isCompact && !hasSignificant && !hasFraction) {
    const digits = { minimumFractionDigits: 0, maximumFractionDigits: 0, minimumSignificantDigits: 1, maximumSignificantDigits: 2 };
    Object.assign(rounding, digits, { roundingPriority: "morePrecision" });
  } else if (!isAuto || !hasSignificant) {
    const limit = hasFraction ? table("stead:intl/locales")!<number>("most fraction digits")! : 0;
    const [minimum, maximum] = [integer(options, "minimumFractionDigits", 0, limit), integer(options, "maximumFractionDigits", 0, limit)];
    rounding.minimumFractionDigits = minimum ?? Math.min(least, maximum ?? least);
    rounding.maximumFractionDigits = maximum ?? Math.max(hasIncrement ? least : most, rounding.minimumFractionDigits);
    if (rounding.minimumFractionDigits > rounding.maximumFractionDigits) throw new RangeError("the option minimumFractionDigits is more than maximumFractionDigits");
  }
  if (hasIncrement && rounding.maximumSignificantDigits) throw new TypeError("the option roundingIncrement does not go with significant digits");
  if (hasIncrement && rounding.minimumFractionDigits !== rounding.maximumFractionDigits) {
    throw new RangeError("with roundingIncrement, the options minimumFractionDigits and maximumFractionDigits must be equal");
  }
  return rounding;
}

/** In the order of `resolvedOptions`. */
export function digitOptions(rounding: Rounding): Options {
  const { minimumIntegerDigits, minimumSignificantDigits, maximumSignificantDigits, minimumFractionDigits, maximumFractionDigits } = rounding;
  return { minimumIntegerDigits, minimumFractionDigits, maximumFractionDigits, minimumSignificantDigits, maximumSignificantDigits };
}

/** A number as it is shown. */
export interface Rounded extends Decimal {
  whole: string;
  fraction: string;
}

export function round(value: Decimal, rounding: Rounding): Rounded {
  const { maximumSignificantDigits: significant, maximumFractionDigits: fractional } = rounding;
  const bySignificant = magnitudeOf(value) + 1 - (significant ?? 0);
  let isSignificant = fractional === undefined;
  if (significant !== undefined && fractional !== undefined) {
    const carry = magnitudeOf(roundAt(value, bySignificant, rounding)) - magnitudeOf(value);
    isSignificant = bySignificant + carry <= -fractional === (rounding.roundingPriority === "morePrecision");
  }
  const result = roundAt(value, isSignificant ? bySignificant : -fractional!, rounding);
  const { whole, fraction } = digitsOf(result);
  const least = isSignificant ? rounding.minimumSignificantDigits! - 1 - magnitudeOf(result) : rounding.minimumFractionDigits!;
  const isStripped = fraction === "" && rounding.trailingZeroDisplay === "stripIfInteger";
  return { ...result, whole, fraction: isStripped ? "" : fraction.padEnd(least, "0") };
}

/** The fraction ends with no zero. */
export function digitsOf({ units, exponent }: Decimal): { whole: string; fraction: string } {
  if (units === 0n) return { whole: "0", fraction: "" };
  if (exponent >= 0) return { whole: `${units}${"0".repeat(exponent)}`, fraction: "" };
  const digits = `${units}`.padStart(1 - exponent, "0");
  let end = digits.length;
  while (end > digits.length + exponent && digits[end - 1] === "0") end--;
  return { whole: digits.slice(0, exponent), fraction: digits.slice(exponent, end) };
}

function roundAt(value: Decimal, exponent: number, { roundingMode, roundingIncrement }: Rounding): Decimal {
  const places = exponent - value.exponent;
  const increment = BigInt(roundingIncrement);
  const units = places < 0 ? value.units * 10n ** BigInt(-places) : value.units;
  const step = places > 0 ? increment * 10n ** BigInt(places) : increment;
  const [steps, twiceRest] = [units / step, (units % step) * 2n];
  const direction = roundingMode.replace("half", "").toLowerCase();
  const goesOut = direction === "expand" || direction === (value.isNegative ? "floor" : "ceil") || (direction === "even" && steps % 2n === 1n);
  const isUp = roundingMode.startsWith("half") && twiceRest !== step ? twiceRest > step : twiceRest > 0n && goesOut;
  return { ...value, units: (isUp ? steps + 1n : steps) * increment, exponent };
}

/** As plural rules read it. ICU gives them only the last 18 digits. */
export function plainOf({ whole, fraction }: { whole: string; fraction: string }): string {
  return fraction ? `${whole.slice(-18)}.${fraction}` : whole.slice(-18);
}

// `Intl.Segmenter`

import { call } from "../libraries/intl.js";
import { readMatcher, Requested, supportedLocalesOf } from "./locales.js";
import { addService, define } from "./namespace.js";
import { choice, type Options, strictOptionsOf } from "./options.js";

/** The words of these scripts are found with dictionaries of several megabytes. */
const WITHOUT_SPACES = /[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Thai}\p{sc=Lao}\p{sc=Khmer}\p{sc=Myanmar}]/u;

interface Segment {
  segment: string;
  index: number;
  input: string;
  isWordLike?: boolean;
}

class Segments {
  readonly #input: string;
  readonly #hasWords: boolean;
  /** Twice the end of each segment, plus one if it is like a word. */
  readonly #ends: Uint32Array;

  constructor(input: string, locale: string, granularity: string) {
    this.#input = input;
    this.#hasWords = granularity === "word";
    if (this.#hasWords && WITHOUT_SPACES.test(input)) {
      throw new RangeError('a function cannot find the words of Chinese, Japanese, Thai, Lao, Khmer or Burmese; use the granularity "grapheme"');
    }
    this.#ends = new Uint32Array(call(granularity, locale, input.toWellFormed()).buffer);
  }

  containing(given?: unknown): Segment | undefined {
    const index = Math.trunc(+(given as number)) || 0;
    return index < 0 || index >= this.#input.length ? undefined : this.#at(this.#ends.findIndex((end) => end >> 1 > index));
  }

  *[Symbol.iterator](): Generator<Segment> {
    for (let place = 0; place < this.#ends.length; place++) yield this.#at(place);
  }

  #at(place: number): Segment {
    const [index, end] = [(this.#ends[place - 1] ?? 0) >> 1, this.#ends[place]!];
    const segment = { segment: this.#input.slice(index, end >> 1), index, input: this.#input };
    // The library overlooks a word that ends with a mark.
    return this.#hasWords ? { ...segment, isWordLike: (end & 1) === 1 || /^[\p{L}\p{Nd}]/u.test(segment.segment) } : segment;
  }
}

class Segmenter {
  readonly #locale: string;
  readonly #granularity: string;

  constructor(locales?: unknown, given?: unknown) {
    this.#locale = new Requested(locales).resolved("Segmenter");
    const options = strictOptionsOf(given);
    readMatcher(options);
    this.#granularity = choice(options, "granularity", ["grapheme", "word", "sentence"]) ?? "grapheme";
  }

  segment(text: unknown): Segments {
    return new Segments(`${text}`, this.#locale, this.#granularity);
  }

  resolvedOptions(): Options {
    return { locale: this.#locale, granularity: this.#granularity };
  }
}

define(Segmenter, "supportedLocalesOf", supportedLocalesOf);
addService("Segmenter", Segmenter);

// Gives TextDecoder the encodings that need tables: Shift_JIS, GBK, KOI8 and the rest of the Encoding Standard.

import { textOf } from "#codec";
import { call } from "../libraries/text.js";
import { type Decode, legacy } from "./decoders.js";
import { Kept } from "./kept.js";

legacy.find = (label) => {
  const name = textOf(call("encoding", label))!.toLowerCase();
  const begin = (isFatal: boolean): Decode => {
    const decoder = new Kept("decoder", name, isFatal ? "fatal" : "");
    // The library marks a fatal error by a byte that is no UTF-8.
    return (bytes, isLast) => textOf(decoder.push(bytes, isLast));
  };
  return name ? { name, begin } : undefined;
};

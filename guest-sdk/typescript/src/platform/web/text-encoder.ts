import { utf8 } from "#codec";
import { expose, wrongType } from "./idl.js";

export class TextEncoder {
  get encoding(): string {
    return "utf-8";
  }

  encode(input: string = ""): Uint8Array {
    return utf8(`${input}`);
  }

  encodeInto(source: string, destination: Uint8Array): { read: number; written: number } {
    if (!(destination instanceof Uint8Array)) throw wrongType("the destination of encodeInto must be a Uint8Array");
    const room = destination.length;
    // Each code unit takes a byte or more. With one more unit, a pair that is cut lies beyond the room.
    const text = `${source}`.slice(0, room + 1);
    const bytes = utf8(text);
    let [read, written] = [text.length, bytes.length];
    while (written > room) {
      do written--;
      while ((bytes[written]! & 0xc0) === 0x80);
      read -= bytes[written]! >= 0xf0 ? 2 : 1;
    }
    if (written > 0) destination.set(bytes.subarray(0, written));
    return { read, written };
  }
}
expose(TextEncoder, "TextEncoder");

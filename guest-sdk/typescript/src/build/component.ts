// The binary format of components and modules, as far as the build has to change it: a component is a list of sections, one of
// which may hold a module, whose sections hold its memory.

import { afterLength, HEADER_BYTES, Reader, sized, toLeb, toSignedLeb } from "./binary.js";

/** A module within a component: where its bytes are, and the sections of components around it. */
export interface Module {
  begin: number;
  end: number;
  /** Where the lengths of the enclosing sections are, from the outside in. */
  lengths: readonly Length[];
}

interface Length {
  begin: number;
  end: number;
  value: number;
}

const CUSTOM = 0;
const CORE_MODULE = 1;
const COMPONENT = 4;
const MEMORY = 5;
const DATA = 11;
const DATA_COUNT = 12;

/** Fewer zeros than a page between two pieces of data are stored with them, because older hosts compile code for each piece. */
const GAP_BYTES = 4096;

function leb(bytes: Uint8Array, begin: number): Length {
  const reader = new Reader(bytes, begin);
  return { begin, value: reader.number(), end: reader.at };
}

/** Visits the sections of a module or component: their number, and the length before their content. */
function* sections(bytes: Uint8Array, begin: number, end: number): Generator<[number, Length]> {
  for (let at = begin + HEADER_BYTES; at < end; ) {
    const length = leb(bytes, at + 1);
    yield [bytes[at]!, length];
    at = length.end + length.value;
  }
}

/** All core modules of a component, in order. */
export function modules(bytes: Uint8Array): Module[] {
  const found: Module[] = [];
  const visit = (begin: number, end: number, outer: readonly Length[]) => {
    for (const [id, length] of sections(bytes, begin, end)) {
      const [inside, lengths] = [length.end + length.value, [...outer, length]];
      if (id === CORE_MODULE) found.push({ begin: length.end, end: inside, lengths });
      if (id === COMPONENT) visit(length.end, inside, lengths);
    }
  };
  visit(0, bytes.length, []);
  return found;
}

/** The component with other contents of the memory that a module defines. Nothing else changes. */
export function withMemory(component: Uint8Array, module: Module, memory: Uint8Array): Uint8Array {
  const data = dataOf(memory);
  let parts: Uint8Array[] = [component.subarray(module.begin, module.begin + HEADER_BYTES)];
  const add = (id: number, content: Uint8Array) => parts.push(Uint8Array.of(id), ...afterLength([content]));
  for (const [id, length] of sections(component, module.begin, module.end)) {
    const content = component.subarray(length.end, length.end + length.value);
    if (id === MEMORY) add(id, Uint8Array.from([1, 0, ...toLeb(memory.length / 65536)]));
    else if (id === DATA) parts = parts.concat([Uint8Array.of(id)], afterLength([Uint8Array.from(toLeb(data.length)), ...data.flat()]));
    else if (id === DATA_COUNT) add(id, Uint8Array.from(toLeb(data.length)));
    else add(id, content);
  }
  return withModule(component, module, parts);
}

/** The component with another module, which is given in parts, in the place of one. */
export function withModule(component: Uint8Array, module: Module, other: Uint8Array[]): Uint8Array {
  // `changed` takes the place of the bytes from `begin` to `end`.
  let changed = other;
  let { begin, end } = module;
  for (const length of module.lengths.toReversed()) {
    const sectionEnd = length.end + length.value;
    changed = afterLength([component.subarray(length.end, begin), ...changed, component.subarray(end, sectionEnd)]);
    [begin, end] = [length.begin, sectionEnd];
  }
  return Buffer.concat([component.subarray(0, begin), ...changed, component.subarray(end)]);
}

/** The component with a custom section at its end. */
export function withSection(component: Uint8Array, name: string, text: string): Uint8Array {
  return Buffer.concat([component, Uint8Array.of(CUSTOM), sized(sized(Buffer.from(name)), Buffer.from(text))]);
}

/** Segments for everything in a memory that is not zero, each as its head and its content. */
function dataOf(memory: Uint8Array): Uint8Array[][] {
  const words = new Uint32Array(memory.buffer, memory.byteOffset, memory.length / 4);
  const segments: Uint8Array[][] = [];
  const gap = GAP_BYTES / 4;
  let begin = -1;
  let last = 0;
  const finish = () => {
    const content = memory.subarray(begin * 4, (last + 1) * 4);
    // An active segment of memory 0: its offset is a constant expression.
    segments.push([Uint8Array.of(0, 0x41, ...toSignedLeb((begin * 4) | 0), 0x0b, ...toLeb(content.length)), content]);
  };
  for (let at = 0; at < words.length; at++) {
    if (words[at] === 0) continue;
    if (begin >= 0 && at - last > gap) {
      finish();
      begin = at;
    } else if (begin < 0) {
      begin = at;
    }
    // The words before the last data within a gap need no look.
    last = Math.min(at + gap, words.length - 1);
    while (words[last] === 0) last--;
    at = last;
  }
  if (begin >= 0) finish();
  return segments;
}

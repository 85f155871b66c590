// The functions through which calls cross between the engine and imported code. The other side is `engine/src/wasm.rs`.

import type { ValueType } from "../../platform/wasm/linked.js";
import { toLeb } from "../binary.js";
import { type Appendix, declarations, i32, load, op, OP, spare, SPARES, store } from "./appendix.js";
import type { FunctionType } from "./file.js";
import { VALUES_MAX } from "./limits.js";

/** The offsets in a `Frame`. */
const FRAME = { memory: 0, memoryBytes: 4, globals: 8, callImport: 12, values: 24 };

/** Of both directions: a frame and a number, and whether an import has thrown. */
export const CROSSING: FunctionType = { parameters: ["i", "i"], results: ["i"] };

export const canCross = ({ parameters, results }: FunctionType): boolean => [parameters, results].every((types) => types.length <= VALUES_MAX && !types.includes("v"));
export const signatureOf = ({ parameters, results }: FunctionType): string => `${parameters.join("")}:${results.join("")}`;

const valueAt = (position: number): number => FRAME.values + 8 * position;

/** Makes the instance of the frame in a local the running one. */
function enter({ globals }: Appendix, frame: number[]): number[] {
  const fields = (["memory", "memoryBytes", "globals"] as const).flatMap((field) => [...frame, ...load("i", FRAME[field]), ...op(OP.globalSet, globals[field])]);
  return [...frame, ...op(OP.globalSet, globals.frame), ...fields];
}

function loaded(frame: number[], types: readonly ValueType[]): number[] {
  return types.flatMap((type, at) => [...frame, ...load(type, valueAt(at))]);
}

/** The body of an `Entry` for functions of this type. */
export function entryBody(appendix: Appendix, type: FunctionType): number[] {
  const [frame, slot] = [op(OP.localGet, 0), op(OP.localGet, 1)];
  const results = type.results.map((result, at) => {
    const local = CROSSING.parameters.length + spare(result);
    return [...op(OP.localSet, local), ...frame, ...op(OP.localGet, local), ...store(result, valueAt(at))];
  });
  return [
    ...[SPARES.length, ...declarations(SPARES)],
    ...enter(appendix, frame),
    ...loaded(frame, type.parameters),
    ...[...slot, ...op(OP.callIndirect, appendix.type(type)), 0],
    ...results.reverse().flat(),
    ...op(OP.globalGet, appendix.globals.hasThrown),
    ...[...i32(0), ...op(OP.globalSet, appendix.globals.hasThrown), OP.end],
  ];
}

/** The body of a function that calls JavaScript. That may call other instances, or grow the memory. */
export function importBody(appendix: Appendix, type: FunctionType, index: number): number[] {
  const frame = op(OP.localGet, type.parameters.length);
  return [
    ...[1, ...declarations(["i"])],
    ...[...op(OP.globalGet, appendix.globals.frame), OP.localSet, ...toLeb(type.parameters.length)],
    ...type.parameters.flatMap((parameter, at) => [...frame, ...op(OP.localGet, at), ...store(parameter, valueAt(at))]),
    ...[...frame, ...i32(index), ...frame, ...load("i", FRAME.callImport), ...op(OP.callIndirect, appendix.type(CROSSING)), 0],
    ...op(OP.globalSet, appendix.globals.hasThrown),
    ...enter(appendix, frame),
    ...loaded(frame, type.results),
    OP.end,
  ];
}

// Rewrites a function of an imported file so that it can run in the engine's module.
//
// - Its memory is a range of the engine's. Each access is checked against that range, and moved into it.
// - Its globals are in the engine's memory too, and its functions in a range of the engine's table.
// - What needs JavaScript's objects, such as the growth of the memory, becomes a call of an `Operation`.
// - Hosts have no exceptions. So after each call it returns at once if an import has thrown.

import type { Operation, ValueType } from "../../platform/wasm/linked.js";
import { Reader, toLeb, toSignedLeb } from "../binary.js";
import { type Appendix, declarations, i32, load, op, OP, spare, SPARES, store, TYPES } from "./appendix.js";
import { type FunctionType, refuse, valueType, type WasmFile } from "./file.js";

/** Where the parts of a file are in the engine's module. */
export interface Placement {
  file: WasmFile;
  appendix: Appendix;
  firstFunction: number;
  /** The first slot of each table of functions. */
  tables: (number | undefined)[];
  /** The offset of each global that is a number, and not imported. */
  globals: (number | undefined)[];
  /** The function that calls it. */
  operation(signature: string, ...operation: Operation): number;
}

const VOID = 0x40;
/** The bytes of the loads from 0x28 on, and then of the stores. */
const WIDTHS = [4, 8, 4, 8, 1, 1, 2, 2, 1, 1, 2, 2, 4, 4, 4, 8, 4, 8, 1, 2, 1, 2, 4];
/** What the stores from 0x36 on take. */
const STORED = "ilfdiilll";
/** Those of the vector instructions from 0 on, and from 84 on. */
const VECTOR_WIDTHS = [16, 8, 8, 8, 8, 8, 8, 1, 2, 4, 8, 16];
const LANE_WIDTHS = [1, 2, 4, 8, 1, 2, 4, 8, 4, 8];
const EXCEPTIONS = [0x06, 0x07, 0x08, 0x09, 0x0a, 0x18, 0x19, 0x1f];
/** After `SPARES`: two addresses, and copies of the globals `memory` and `memoryBytes`, which can stay in registers. */
const LOCALS: readonly ValueType[] = [...SPARES, "i", "i", "i", "l"];

export function translate(placement: Placement, type: FunctionType, body: Uint8Array): number[] {
  return new Translation(placement, new Reader(body), type).finish();
}

class Translation {
  private readonly out: number[];
  private readonly file: WasmFile;
  private readonly appendix: Appendix;
  private readonly local: Record<"spares" | "address" | "source" | "memory" | "memoryBytes", number>;
  /** The blocks of the original that are open, with that of the function. So this is also the label of the trap. */
  private depth = 1;

  constructor(
    private readonly placement: Placement,
    private readonly reader: Reader,
    private readonly type: FunctionType,
  ) {
    ({ file: this.file, appendix: this.appendix } = placement);
    const groups = reader.list(() => [reader.number(), this.valueType()] as const);
    this.out = [...toLeb(groups.length + LOCALS.length), ...groups.flatMap(([count, code]) => [...toLeb(count), code]), ...declarations(LOCALS)];
    const spares = groups.reduce((sum, [count]) => sum + count, type.parameters.length);
    const address = spares + SPARES.length;
    this.local = { spares, address, source: address + 1, memory: address + 2, memoryBytes: address + 3 };
  }

  /** The original is in the innermost of three blocks. A trap follows the second, and the early return the third. */
  finish(): number[] {
    const { results } = this.type;
    this.findMemory();
    this.write([OP.block, VOID, OP.block, VOID, OP.block], toSignedLeb(this.appendix.type({ parameters: [], results })));
    while (this.reader.hasMore) this.instruction();
    // This load is outside of any memory, so the trap names the right reason.
    this.write([OP.return, OP.end], i32(-1), load("i", 0), [OP.unreachable, OP.end]);
    this.write(results.flatMap((result) => TYPES[result].zero), [OP.end]);
    return this.out;
  }

  private write(...parts: ArrayLike<number>[]): void {
    for (const part of parts) for (let at = 0; at < part.length; at++) this.out.push(part[at]!);
  }

  private valueType(): number {
    return TYPES[valueType(this.file, this.reader.byte())].code;
  }

  private instruction(): void {
    const { reader, file, placement } = this;
    const [begin, code] = [reader.at, reader.byte()];
    if (code >= 0x45 && code <= 0xc4) return void this.out.push(code);
    if (code >= 0x28 && code <= 0x3e) return this.access(begin, WIDTHS[code - 0x28]!, STORED[code - 0x36] as ValueType | undefined);
    switch (code) {
      case 0x00: // unreachable
      case 0x01: // nop
      case 0x05: // else
      case 0x0f: // return
      case 0x1a: // drop
      case 0x1b: // select
        break;
      case 0x02: // block
      case 0x03: // loop
      case 0x04: // if
        this.depth++;
        return this.write([code], this.blockType());
      case 0x0b: // end
        this.depth--;
        break;
      case 0x0c: // br
      case 0x0d: // br_if
      case 0x20: // local.get
      case 0x21: // local.set
      case 0x22: // local.tee
      case 0x41: // i32.const
      case 0x42: // i64.const
        reader.number();
        break;
      case 0x0e: // br_table
        reader.list(() => reader.number());
        reader.number();
        break;
      case 0x10: // call
        return this.call(placement.firstFunction + reader.number());
      case 0x11: // call_indirect
        this.callIndirect(code);
        return this.afterCall();
      case 0x12: // return_call
        return this.write(op(code, placement.firstFunction + reader.number()));
      case 0x13: // return_call_indirect
        return this.callIndirect(code);
      case 0x1c: // select, with a type
        return this.write([code, 1], reader.list(() => this.valueType()));
      case 0x23:
        return this.getGlobal(reader.number());
      case 0x24:
        return this.setGlobal(reader.number());
      case 0x25:
        return this.operate("i:e", "table.get", this.tableOfValues());
      case 0x26:
        return this.operate("ie:", "table.set", this.tableOfValues());
      case 0x3f: // memory.size
        reader.number();
        return this.write(op(OP.globalGet, this.appendix.globals.memoryBytes), i32(16), [OP.shrU]);
      case 0x40:
        return this.operate("i:i", "memory.grow", reader.number());
      case 0x43: // f32.const
      case 0x44: // f64.const
        reader.take(code === 0x43 ? 4 : 8);
        break;
      case 0xd0: // ref.null
        this.valueType();
        return this.write(i32(0));
      case 0xd1: // ref.is_null
        return this.write([OP.eqz]);
      case 0xfc:
        return this.bulk(begin);
      case 0xfd:
        return this.vector(begin);
      default:
        refuse(file, code === 0xfe ? "threads" : EXCEPTIONS.includes(code) ? "exceptions" : "references");
    }
    this.keep(begin);
  }

  /** Copies what was read since then. */
  private keep(begin: number): void {
    for (let at = begin; at < this.reader.at; at++) this.out.push(this.reader.bytes[at]!);
  }

  private blockType(): number[] {
    const code = Number(this.reader.signed());
    if (code >= 0) return toSignedLeb(this.appendix.type(this.file.types[code]!));
    return [code + 128 === VOID ? VOID : TYPES[valueType(this.file, code + 128)].code];
  }

  private bulk(begin: number): void {
    const { reader, file } = this;
    const code = reader.number();
    // Conversions that saturate.
    if (code < 8) return this.keep(begin);
    switch (code) {
      case 8:
        this.operate("iii:", "memory.init", reader.number());
        return void reader.number();
      case 9:
        return this.operate(":", "data.drop", reader.number());
      case 10: // memory.copy
      case 11: // memory.fill
        reader.number();
        if (code === 10) reader.number();
        this.ranges(code === 10);
        return this.keep(begin);
      case 14:
        return this.operate("iii:", "table.copy", this.tableOfValues(), this.tableOfValues());
      case 15:
        return this.operate("ei:i", "table.grow", this.tableOfValues());
      case 16:
        return this.operate(":i", "table.size", reader.number());
      case 17:
        return this.operate("iei:", "table.fill", this.tableOfValues());
      default:
        refuse(file, "references");
    }
  }

  private vector(begin: number): void {
    const { reader } = this;
    const code = reader.number();
    if (code <= 11) return this.access(begin, VECTOR_WIDTHS[code]!, code === 11 ? "v" : undefined);
    if (code >= 84 && code <= 93) {
      const hasLane = code <= 91;
      this.access(begin, LANE_WIDTHS[code - 84]!, hasLane ? "v" : undefined);
      return this.write(reader.take(hasLane ? 1 : 0));
    }
    if (code > 255) refuse(this.file, "relaxed");
    // A constant or a shuffle, or the index of a lane.
    reader.take(code <= 13 ? 16 : code >= 21 && code <= 34 ? 1 : 0);
    this.keep(begin);
  }

  /** A load or a store. `operand` is what lies above the address. */
  private access(begin: number, width: number, operand: ValueType | undefined): void {
    const { reader, local } = this;
    if (reader.number() >= 64) refuse(this.file, "memories");
    const end = reader.number() + width;
    if (operand) this.write(op(OP.localSet, local.spares + spare(operand)));
    this.write(op(OP.localTee, local.address));
    this.check([OP.const64, ...toSignedLeb(end)]);
    this.move(local.address);
    if (operand) this.write(op(OP.localGet, local.spares + spare(operand)));
    this.keep(begin);
  }

  /** The operands of `memory.copy` or `memory.fill`. */
  private ranges(hasSource: boolean): void {
    const { address, source, spares: count } = this.local;
    this.write(op(OP.localSet, count), op(OP.localSet, source), op(OP.localSet, address));
    for (const begin of hasSource ? [address, source] : [address]) {
      this.write(op(OP.localGet, begin));
      this.check([...op(OP.localGet, count), OP.extendU]);
    }
    this.move(address);
    if (hasSource) this.move(source);
    else this.write(op(OP.localGet, source));
    this.write(op(OP.localGet, count));
  }

  /** Takes an address, and traps unless so many bytes follow it. The sum has 64 bits, so it cannot overflow. */
  private check(bytes: number[]): void {
    this.write([OP.extendU], bytes, [OP.add64], op(OP.localGet, this.local.memoryBytes), [OP.gtU64], op(OP.brIf, this.depth));
  }

  private move(address: number): void {
    this.write(op(OP.localGet, address), op(OP.localGet, this.local.memory), [OP.add]);
  }

  private findMemory(): void {
    const [{ globals }, { local }] = [this.appendix, this];
    this.write(op(OP.globalGet, globals.memory), op(OP.localSet, local.memory));
    this.write(op(OP.globalGet, globals.memoryBytes), [OP.extendU], op(OP.localSet, local.memoryBytes));
  }

  private call(index: number): void {
    this.write(op(OP.call, index));
    this.afterCall();
  }

  private afterCall(): void {
    this.write(op(OP.globalGet, this.appendix.globals.hasThrown), op(OP.brIf, this.depth + 1));
    this.findMemory();
  }

  /** A position outside of the file's table becomes one outside of the engine's. */
  private callIndirect(code: number): void {
    const [type, table, position] = [this.file.types[this.reader.number()]!, this.reader.number(), this.local.address];
    this.write(op(OP.localTee, position), i32(this.placement.tables[table]!), [OP.add], i32(-1));
    this.write(op(OP.localGet, position), i32(this.file.tables[table]!.initial), [OP.ltU, OP.select]);
    this.write(op(code, this.appendix.type(type)), [0]);
  }

  private operate(signature: string, ...operation: Operation): void {
    this.call(this.placement.operation(signature, ...operation));
  }

  private tableOfValues(): number {
    const index = this.reader.number();
    return this.file.tables[index]!.elements ? refuse(this.file, "references") : index;
  }

  private getGlobal(index: number): void {
    const [{ type, isMutable, constant }, offset] = [this.file.globals[index]!, this.placement.globals[index]];
    if (offset === undefined) this.operate(`:${type}`, "global.get", index);
    else if (isMutable) this.write(op(OP.globalGet, this.appendix.globals.globals), load(type, offset));
    else this.write(constant!);
  }

  private setGlobal(index: number): void {
    const [{ type }, offset] = [this.file.globals[index]!, this.placement.globals[index]];
    if (offset === undefined) return this.operate(`${type}:`, "global.set", index);
    const value = this.local.spares + spare(type);
    this.write(op(OP.localSet, value), op(OP.globalGet, this.appendix.globals.globals), op(OP.localGet, value), store(type, offset));
  }
}

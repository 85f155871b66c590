// The methods of a Buffer that read and write numbers, such as `readUInt32BE`.

import { coded, outOfRange, wrongType } from "./errors.js";

export function integerIn(value: unknown, name: string, min: number, max: number): number {
  if (typeof value !== "number") throw wrongType(name, "of type number", value);
  if (!Number.isInteger(value)) throw outOfRange(name, "an integer", value);
  if (value < min || value > max) throw outOfRange(name, `>= ${min} and <= ${max}`, value);
  return value;
}

function checkPlace(bytes: Uint8Array, offset: number, size: number): void {
  if (bytes.length < size && Number.isInteger(offset)) throw coded(RangeError, "ERR_BUFFER_OUT_OF_BOUNDS", "Attempt to access memory outside buffer bounds");
  integerIn(offset, "offset", 0, bytes.length - size);
}

function readInteger(bytes: Uint8Array, offset: number, size: number, isSigned: boolean, isLittle: boolean): number {
  checkPlace(bytes, offset, size);
  let value = 0;
  for (let at = 0; at < size; at++) value = value * 256 + bytes[offset + (isLittle ? size - 1 - at : at)]!;
  return isSigned && value >= 2 ** (8 * size - 1) ? value - 2 ** (8 * size) : value;
}

function writeInteger(bytes: Uint8Array, given: number, offset: number, size: number, isSigned: boolean, isLittle: boolean): number {
  const count = 2 ** (8 * size);
  const min = isSigned ? -count / 2 : 0;
  if (+given < min || +given > min + count - 1) throw outOfRange("value", `>= ${min} and <= ${min + count - 1}`, given);
  checkPlace(bytes, offset, size);
  let rest = Math.trunc(+given);
  for (let at = 0; at < size; at++, rest = Math.floor(rest / 256)) bytes[offset + (isLittle ? at : size - 1 - at)] = rest;
  return offset + size;
}

function viewAt(bytes: Uint8Array, offset: number, size: number): DataView {
  checkPlace(bytes, offset, size);
  return new DataView(bytes.buffer, bytes.byteOffset + offset, size);
}

type Method = (this: Uint8Array, ...values: never[]) => unknown;

export function numberMethods(): Record<string, Method> {
  const methods: Record<string, Method> = {};
  const add = (name: string, read: Method, write: Method): void => {
    for (const spelling of [name, name.replace("UInt", "Uint")]) Object.assign(methods, { [`read${spelling}`]: read, [`write${spelling}`]: write });
  };
  for (const order of ["LE", "BE"]) {
    const isLittle = order === "LE";
    for (const kind of ["Int", "UInt"]) {
      const isSigned = kind === "Int";
      for (const size of [1, 2, 4]) {
        add(
          `${kind}${8 * size}${size > 1 ? order : ""}`,
          function (offset: number = 0) {
            return readInteger(this, offset, size, isSigned, isLittle);
          },
          function (value: number, offset: number = 0) {
            return writeInteger(this, value, offset, size, isSigned, isLittle);
          },
        );
      }
      add(
        `${kind}${order}`,
        function (offset: number, size: number) {
          return readInteger(this, offset, integerIn(size, "byteLength", 1, 6), isSigned, isLittle);
        },
        function (value: number, offset: number, size: number) {
          return writeInteger(this, value, offset, integerIn(size, "byteLength", 1, 6), isSigned, isLittle);
        },
      );
      const wrapped = (value: bigint): bigint => (isSigned ? BigInt.asIntN(64, value) : BigInt.asUintN(64, value));
      add(
        `Big${kind}64${order}`,
        function (offset: number = 0) {
          return viewAt(this, offset, 8)[isSigned ? "getBigInt64" : "getBigUint64"](0, isLittle);
        },
        function (value: bigint, offset: number = 0) {
          if (wrapped(value) !== value) throw outOfRange("value", `${isSigned ? "a signed" : "an unsigned"} integer of 64 bits`, value);
          viewAt(this, offset, 8).setBigInt64(0, value, isLittle);
          return offset + 8;
        },
      );
    }
    for (const [name, size, type] of [["Float", 4, "Float32"], ["Double", 8, "Float64"]] as const) {
      add(
        `${name}${order}`,
        function (offset: number = 0) {
          return viewAt(this, offset, size)[`get${type}`](0, isLittle);
        },
        function (value: number, offset: number = 0) {
          viewAt(this, offset, size)[`set${type}`](0, value, isLittle);
          return offset + size;
        },
      );
    }
  }
  return methods;
}

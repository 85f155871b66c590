// `node:util/types`

import { missing } from "./missing.js";

type Test = (value: unknown) => boolean;

/** A built-in method or getter throws for an object that only pretends to be of its class. */
function accepted(prototype: object, key: string): Test {
  const { get, value: method } = Object.getOwnPropertyDescriptor(prototype, key)!;
  return (value) => {
    try {
      (get ?? method).call(value);
      return typeof value === "object";
    } catch {
      return false;
    }
  };
}

const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);
const tagged = (...tags: string[]): Test => (value) => tags.includes(tagOf(value));
const typed = (name: string): Test => (value) => ArrayBuffer.isView(value) && tagOf(value) === name;

export const isDate = /* @__PURE__ */ accepted(Date.prototype, "getTime");
export const isRegExp = /* @__PURE__ */ accepted(RegExp.prototype, "source");
export const isMap = /* @__PURE__ */ accepted(Map.prototype, "size");
export const isSet = /* @__PURE__ */ accepted(Set.prototype, "size");
export const isWeakMap = /* @__PURE__ */ accepted(WeakMap.prototype, "has");
export const isWeakSet = /* @__PURE__ */ accepted(WeakSet.prototype, "has");
export const isArrayBuffer = /* @__PURE__ */ accepted(ArrayBuffer.prototype, "byteLength");
export const isDataView = /* @__PURE__ */ accepted(DataView.prototype, "buffer");
export const isNumberObject = /* @__PURE__ */ accepted(Number.prototype, "valueOf");
export const isStringObject = /* @__PURE__ */ accepted(String.prototype, "valueOf");
export const isBooleanObject = /* @__PURE__ */ accepted(Boolean.prototype, "valueOf");
export const isBigIntObject = /* @__PURE__ */ accepted(BigInt.prototype, "valueOf");
export const isSymbolObject = /* @__PURE__ */ accepted(Symbol.prototype, "valueOf");
export const isPromise = /* @__PURE__ */ tagged("Promise");
export const isSharedArrayBuffer = /* @__PURE__ */ tagged("SharedArrayBuffer");
export const isArgumentsObject = /* @__PURE__ */ tagged("Arguments");
export const isAsyncFunction = /* @__PURE__ */ tagged("AsyncFunction", "AsyncGeneratorFunction");
export const isGeneratorFunction = /* @__PURE__ */ tagged("GeneratorFunction", "AsyncGeneratorFunction");
export const isGeneratorObject = /* @__PURE__ */ tagged("Generator", "AsyncGenerator");
export const isMapIterator = /* @__PURE__ */ tagged("Map Iterator");
export const isSetIterator = /* @__PURE__ */ tagged("Set Iterator");
export const isModuleNamespaceObject = /* @__PURE__ */ tagged("Module");
export const isCryptoKey = /* @__PURE__ */ tagged("CryptoKey");
export const isKeyObject = /* @__PURE__ */ tagged("KeyObject");
export const isInt8Array = /* @__PURE__ */ typed("Int8Array");
export const isUint8Array = /* @__PURE__ */ typed("Uint8Array");
export const isUint8ClampedArray = /* @__PURE__ */ typed("Uint8ClampedArray");
export const isInt16Array = /* @__PURE__ */ typed("Int16Array");
export const isUint16Array = /* @__PURE__ */ typed("Uint16Array");
export const isInt32Array = /* @__PURE__ */ typed("Int32Array");
export const isUint32Array = /* @__PURE__ */ typed("Uint32Array");
export const isFloat16Array = /* @__PURE__ */ typed("Float16Array");
export const isFloat32Array = /* @__PURE__ */ typed("Float32Array");
export const isFloat64Array = /* @__PURE__ */ typed("Float64Array");
export const isBigInt64Array = /* @__PURE__ */ typed("BigInt64Array");
export const isBigUint64Array = /* @__PURE__ */ typed("BigUint64Array");
export const isProxy = /* @__PURE__ */ missing("util.types.isProxy");
export const isExternal: Test = () => false;
export const isNativeError: Test = (value) => (Error as unknown as { isError: Test }).isError(value);
export const isArrayBufferView: Test = (value) => ArrayBuffer.isView(value);
export const isTypedArray: Test = (value) => ArrayBuffer.isView(value) && !isDataView(value);
export const isAnyArrayBuffer: Test = (value) => isArrayBuffer(value) || isSharedArrayBuffer(value);
export const isBoxedPrimitive: Test = (value) => [isNumberObject, isStringObject, isBooleanObject, isBigIntObject, isSymbolObject].some((is) => is(value));

export default {
  isDate, isRegExp, isMap, isSet, isWeakMap, isWeakSet, isArrayBuffer, isDataView, isNumberObject, isStringObject, isBooleanObject,
  isBigIntObject, isSymbolObject, isPromise, isSharedArrayBuffer, isArgumentsObject, isAsyncFunction, isGeneratorFunction,
  isGeneratorObject, isMapIterator, isSetIterator, isModuleNamespaceObject, isCryptoKey, isKeyObject, isInt8Array, isUint8Array,
  isUint8ClampedArray, isInt16Array, isUint16Array, isInt32Array, isUint32Array, isFloat16Array, isFloat32Array, isFloat64Array,
  isBigInt64Array, isBigUint64Array, isProxy, isExternal, isNativeError, isArrayBufferView, isTypedArray, isAnyArrayBuffer,
  isBoxedPrimitive,
};

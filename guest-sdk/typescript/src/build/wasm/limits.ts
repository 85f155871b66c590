// The limits of imported .wasm files.

const MIB = 1024 * 1024;

/** Parameters, and results, of a call between JavaScript and a file. As in `engine/src/wasm.rs`. */
export const VALUES_MAX = 32;

// The hosts of all releases accept this much. See `MODULE_CODE_BYTES_MAX`, `CORE_FUNCTION_BYTES_MAX` and `GUEST_TABLE_ELEMENTS_MAX`.
export const MODULE_BYTES_MAX = 32 * MIB;
export const FUNCTION_BYTES_MAX = 2 * MIB;
export const SLOTS_MAX = 20_000;

export const inMib = (bytes: number): string => `${Math.ceil((bytes / MIB) * 10) / 10} MiB`;

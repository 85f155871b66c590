// `node:os`: what is true of the engine. The host's machine is hidden.

export const EOL = "\n";
export const platform = (): string => "wasi";
export const type = (): string => "WASI";
export const arch = (): string => "wasm32";
export const release = (): string => "0.2.0";
export const endianness = (): string => "LE";
export const availableParallelism = (): number => 1;
/** Node.js gives an empty list too if the system does not tell. */
export const cpus = (): object[] => [];

export default { EOL, platform, type, arch, release, endianness, availableParallelism, cpus };

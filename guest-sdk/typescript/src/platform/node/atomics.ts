// node-inspect-extracted lists the functions of `Atomics` while it is loaded. The engine has no threads, and so no `Atomics`.

Reflect.set(globalThis, "Atomics", {});

export const removeAtomics = (): boolean => Reflect.deleteProperty(globalThis, "Atomics");

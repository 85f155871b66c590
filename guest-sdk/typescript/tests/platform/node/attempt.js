/** The result, or the name and the code of the error. */
export function attempt(run) {
  try {
    return run();
  } catch (error) {
    return `${error.name} ${error.code}`;
  }
}

/** Seeded, so that both engines get the same numbers. */
export function numbers(seed) {
  return (below) => (seed = (Math.imul(seed, 1103515245) + 12345) >>> 0, (seed >>> 8) % below);
}

/** The bodies that `fetch` decompresses. Their responses keep a `content-encoding`, which a handler must not pass on. */
export const DECODED = new WeakSet<object>();

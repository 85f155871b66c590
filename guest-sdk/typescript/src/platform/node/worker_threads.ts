// `node:worker_threads`: there is one thread.

export const isMainThread = true;
export const threadId = 0;
export const parentPort = null;
export const workerData = null;

export default { isMainThread, threadId, parentPort, workerData };

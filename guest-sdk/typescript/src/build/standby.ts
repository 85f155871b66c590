// Importing this module waits for a line of input. So a process can start before its work is there.

const isAsked = await new Promise((resolve) => process.stdin.once("data", () => resolve(true)).once("end", () => resolve(false)));
if (!isAsked) process.exit();
process.stdin.destroy();

export {};

// `node:console`

export const { assert, debug, error, info, log, trace, warn } = console;
export default console;

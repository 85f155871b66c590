/* eslint-disable @typescript-eslint/no-require-imports -- `require` is what is tested */
const [events, assert, stream] = [require("events"), require("node:assert"), require("stream")];

exports.facts = () => [
  typeof events, events.EventEmitter === events, typeof assert, stream.prototype instanceof events, require("buffer").Buffer === Buffer, require("process") === process,
  require("./data.json"), typeof __dirname,
];

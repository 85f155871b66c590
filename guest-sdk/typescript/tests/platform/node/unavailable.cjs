/* eslint-disable @typescript-eslint/no-require-imports -- `require` is what is tested */
const system = require("os");
const { uptime } = require("node:os");

exports.hostname = () => system.hostname() + system.EOL + uptime() + { exit: 1 }.exit;

const system = require("os");
const { uptime } = require("node:os");

exports.hostname = () => system.hostname() + system.EOL + uptime() + { exit: 1 }.exit;

// Prints the commands that the console shows for calls: `node console_commands.mjs ADMIN SERVICES SERVICE METHOD REQUEST..`.
import console from 'node:console';
import process from 'node:process';

const [admin, servicesUrl, serviceName, methodName, ...requests] = process.argv.slice(2);
const get = (path) => globalThis.fetch(`${admin}${path}`);

// Only the form needs what the script imports, and a browser.
const script = (await (await get('/console/method.js')).text()).replace(/^import .*$/gm, '');
const { commands } = await import(`data:text/javascript,${encodeURIComponent(script)}`);
const { services } = await (await get('/v1/services')).json();
const service = services.find(({ name }) => name === serviceName);
const method = service.methods.find(({ name }) => name === methodName);
const shown = requests.map((request) => commands(service, method, JSON.parse(request), servicesUrl, services));
console.log(JSON.stringify(shown));

// Times the console in Chromium: `node console_bench.mjs ADMIN CROWDED ROUNDS`. The second host has the long list.
// Prints the times as a line of JSON, and then keeps the live plots open until its input ends.
//
// It speaks the DevTools protocol itself. Playwright records every request, which takes a fifth of a first view's time.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';

const [admin, crowded, rounds] = process.argv.slice(2);
const FLAGS = '--headless --no-sandbox --disable-gpu --disable-background-networking --disable-component-update --remote-debugging-pipe';
const [, , , commands, answers] = spawn('chromium', FLAGS.split(' '), { stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'] }).stdio;

const waiting = [];
let unread = '';
answers.on('data', (bytes) => {
  const messages = (unread + bytes).split('\0');
  unread = messages.pop();
  for (const message of messages.map((text) => JSON.parse(text))) waiting[message.id]?.(message);
});

async function send(method, params, sessionId) {
  const { result, error } = await new Promise((resolve) => {
    commands.write(`${JSON.stringify({ id: waiting.push(resolve) - 1, method, params, sessionId })}\0`);
  });
  assert.equal(error ?? result.exceptionDetails, undefined, method);
  return result;
}

// Runs in the page. `drawn` resolves to the time of the first frame for which a condition holds.
function watchFrames() {
  window.drawn = (holds) => new Promise((resolve, reject) => {
    const look = () => (holds() ? resolve(performance.now()) : requestAnimationFrame(look));
    requestAnimationFrame(look);
    setTimeout(reject, 20_000);
  });
  window.firstView = drawn(() => document.querySelector('.service, body > pre, tbody a, .plot'));
}

async function turnPage() {
  const first = () => document.querySelector('tbody a').textContent;
  const [before, begin] = [first(), performance.now()];
  document.querySelector('.pages a:last-child').click();
  return (await drawn(() => first() !== before)) - begin;
}

const { sessionId: tab } = await send('Target.attachToTarget', { ...(await send('Target.createTarget', { url: 'about:blank' })), flatten: true });
const evaluate = async (code) => (await send('Runtime.evaluate', { expression: `(${code})()`, awaitPromise: true }, tab)).result.value;

async function open(url) {
  await send('Page.navigate', { url }, tab);
  // The browser has this time to itself.
  await pause(600);
  return evaluate(() => firstView);
}

await send('Page.enable', {}, tab);
await send('Page.addScriptToEvaluateOnNewDocument', { source: `(${watchFrames})()` }, tab);
// The start of the browser is no work of the console.
await pause(3000);
const [bare, cold, warm, turned] = [[], [], [], []];
for (let round = 0; round < rounds; round += 1) {
  await send('Network.clearBrowserCache', {}, tab);
  bare.push(await open(`${admin}/live`));
  cold.push(await open(admin));
  warm.push(await open(admin));
}
await open(`${crowded}/#/entities`);
for (let round = 0; round < rounds; round += 1) turned.push(await pause(300).then(() => evaluate(turnPage)));

await open(`${admin}/#/now`);
console.log(JSON.stringify([bare, cold, warm, turned]));
await once(process.stdin.resume(), 'end');
const readings = await evaluate(() => performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('/GetLoad')).length);
await send('Browser.close');
assert.ok(readings > 1, 'the page reads the load');

// Times the console in Chromium: `node console_bench.mjs ADMIN CROWDED ROUNDS`. The second host has the long list.
// Prints the times as a line of JSON, and then keeps the live plots open until its input ends.
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { once } from 'node:events';
import { chromium } from 'playwright-core';

const [admin, crowded, rounds] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: execSync('command -v chromium').toString().trim() });

// Runs in the page. `drawn` resolves to the time of the first frame for which a condition holds.
function watchFrames() {
  window.drawn = (holds) => new Promise((resolve) => {
    const look = () => (holds() ? resolve(performance.now()) : requestAnimationFrame(look));
    requestAnimationFrame(look);
  });
  window.firstView = drawn(() => document.querySelector('.service'));
}

async function turnPage() {
  const first = () => document.querySelector('tbody a')?.textContent;
  await drawn(first);
  const [before, begin] = [first(), performance.now()];
  document.querySelector('.pages a:last-child').click();
  return (await drawn(() => first() !== before)) - begin;
}

const [cold, warm, turned] = [[], [], []];
let page;
for (let round = 0; round < rounds; round += 1) {
  await page?.close();
  page = await browser.newPage();
  await page.addInitScript(watchFrames);
  // The browser starts its process for this origin, which is no work of the console.
  await page.goto(`${admin}/live`);
  await page.goto(admin);
  cold.push(await page.evaluate(() => firstView));
  await page.reload();
  warm.push(await page.evaluate(() => firstView));
}
await page.goto(`${crowded}/#/entities`);
for (let round = 0; round < rounds; round += 1) turned.push(await page.evaluate(turnPage));

await page.goto(`${admin}/#/now`);
await page.getByRole('img', { name: /^Entities in memory: all \d/ }).waitFor();
let readings = 0;
page.on('response', (answer) => {
  if (answer.url().endsWith('/GetLoad')) readings += 1;
});
console.log(JSON.stringify([cold, warm, turned]));
await once(process.stdin.resume(), 'end');
await browser.close();
assert.ok(readings > 1, 'the page reads the load');

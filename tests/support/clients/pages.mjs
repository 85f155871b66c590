// Two people use the pages of the examples, at two of three nodes: `node pages.mjs CHROMIUM SERVICES SERVICES SERVICES`.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { chromium } from 'playwright-core';

const [executablePath, first, second, third] = process.argv.slice(2);
const here = fileURLToPath(new URL('.', import.meta.url));

// Answers for the CDN with the installed packages, so the test needs no internet.
async function fromPackages(route) {
  const url = new URL(route.request().url());
  const [, name, version, file] = url.pathname.match(/^\/([^@]+)@([^/]+)(.*)$/);
  const folder = `${here}node_modules/${name}`;
  assert.equal(JSON.parse(readFileSync(`${folder}/package.json`)).version, version, name);
  if (file) return route.fulfill({ path: folder + file });
  const external = url.searchParams.getAll('external');
  const { outputFiles } = await build({ entryPoints: [name], absWorkingDir: here, bundle: true, format: 'esm', external, write: false });
  return route.fulfill({ contentType: 'text/javascript', body: outputFiles[0].text });
}

const browser = await chromium.launch({ executablePath });
const pages = await Promise.all(
  [first, second].map(async (baseURL) => {
    const page = await (await browser.newContext({ baseURL })).newPage();
    page.setDefaultTimeout(60_000);
    page.on('pageerror', (error) => console.log(error.stack));
    await page.route('https://esm.sh/**', fromPackages);
    return page;
  }),
);
const [ada, grace] = pages;

const see = (page, text) => page.getByText(text, { exact: true }).waitFor();
const bothSee = (text) => Promise.all(pages.map((page) => see(page, text)));
const click = (page, name) => page.getByRole('button', { name }).click();

async function open(path) {
  await Promise.all(pages.map((page) => page.goto(path)));
  await ada.getByLabel('Name').fill('Ada');
  await grace.getByLabel('Name').fill('Grace');
}

async function submit(page, label, text, button) {
  await page.getByLabel(label).fill(text);
  await click(page, button);
}

async function votes() {
  await open('/polls#lunch');
  await Promise.all(pages.map((page) => submit(page, 'Choice', 'soup', 'Vote')));
  await bothSee('soup: 2');
  await submit(grace, 'Choice', '<b>cake</b>', 'Vote');
  await bothSee('soup: 1');
  await bothSee('<b>cake</b>: 1');
}

async function presence() {
  await open('/rooms#kitchen');
  await submit(ada, 'Status', 'cooking', 'Join');
  await submit(grace, 'Status', 'hungry', 'Join');
  await bothSee('Ada: cooking');
  await bothSee('Grace: hungry');
  await click(grace, 'Leave');
  await ada.getByText('Grace: hungry').waitFor({ state: 'detached' });
}

async function sharedDocument() {
  await open('/notes#list');
  await bothSee('Connected');
  await bothSee('Here: Ada, Grace');
  const editor = (page) => page.locator('.ql-editor');
  await editor(ada).pressSequentially('tea');
  await bothSee('tea');

  // Both type at once, at the two ends, for long enough that a compaction is due.
  const [left, right] = ['green-'.repeat(10), '-leaf'.repeat(12)];
  await editor(ada).press('Control+Home');
  await editor(grace).press('Control+End');
  await Promise.all([ada.keyboard.type(left), grace.keyboard.type(right)]);
  const typed = `${left}tea${right}`;
  await bothSee(typed);

  // The function reads and changes the document at the third node.
  const url = `${third}/notes/list/text`;
  const headers = { 'content-type': 'application/json', 'stead-consistency': 'all' };
  assert.equal((await (await fetch(url, { headers })).json()).text.trim(), typed);
  await fetch(url, { method: 'POST', headers, body: JSON.stringify({ text: '\nrice 🍚' }) });
  await bothSee('rice 🍚');

  await grace.goto(`${third}/notes#list`);
  await see(grace, typed);
  await bothSee('Here: Ada, Guest');
}

await votes();
await presence();
await sharedDocument();
await browser.close();
console.log('ok');

// Two people share a room at two nodes, and the test kills the room's node: `node chat.mjs CHROMIUM SERVICES SERVICES`.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { chromium } from 'playwright-core';

const [executablePath, first, second] = process.argv.slice(2);

async function reach(node) {
  const { hostname, port } = new URL(node);
  const socket = connect(Number(port), hostname);
  await once(socket, 'connect');
  return socket;
}

// A load balancer that uses the spare node only when the preferred one is gone.
async function balancer(preferred, spare) {
  const server = createServer(async (client) => {
    client.on('error', () => {});
    const node = await reach(preferred).catch(() => reach(spare));
    node.on('error', () => client.destroy());
    client.on('close', () => node.destroy());
    client.pipe(node).pipe(client);
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

async function join(browser, site, name) {
  const page = await browser.newPage();
  page.setDefaultTimeout(90_000);
  page.on('pageerror', (error) => console.log(error.stack));
  await page.goto(`${site}/chat?room=tea`);
  await page.getByLabel('Name').fill(name);
  await page.getByRole('button', { name: 'Join' }).click();
  return page;
}

const browsers = await Promise.all([chromium.launch({ executablePath }), chromium.launch({ executablePath })]);
const sites = [await balancer(first, second), await balancer(second, first)];
const pages = await Promise.all([join(browsers[0], sites[0], 'Ada'), join(browsers[1], sites[1], 'Grace')]);
const [ada, grace] = pages;

const see = (page, text) => page.getByText(text, { exact: true }).waitFor();
const bothSee = (text) => Promise.all(pages.map((page) => see(page, text)));

async function say(page, text) {
  await page.getByLabel('Message').fill(text);
  await page.getByLabel('Message').press('Enter');
}

async function point(page, other, x) {
  await page.mouse.move(x, 50);
  await other.locator(`mark[style*="left: ${x}px"]`).waitFor();
}

await bothSee('Here: Ada, Grace');
await say(ada, 'Is the water hot?');
await bothSee('Ada: Is the water hot?');
await say(grace, '<b>Boiling</b>.');
await bothSee('Grace: <b>Boiling</b>.');
await point(ada, grace, 111);

// The test kills the node when the third text is stored. The browser at that node loses its socket.
const reconnected = Promise.any(pages.map((page) => page.waitForEvent('websocket')));
await say(ada, 'Pull the plug.');
await reconnected;
// A new member is admitted once the room has moved. No name is listed twice, so the lost connection was closed.
const linus = await join(browsers[0], sites[0], 'Linus');
await bothSee('Here: Ada, Grace, Linus');
await linus.close();
await bothSee('Here: Ada, Grace');

const burst = Array.from({ length: 50 }, (_, number) => `move ${number}`);
await grace.getByLabel('Message').evaluate((input, texts) => {
  for (const text of texts) {
    input.value = text;
    input.form.requestSubmit();
  }
}, burst);
await bothSee('Grace: move 49');
const before = ['Ada: Is the water hot?', 'Grace: <b>Boiling</b>.', 'Ada: Pull the plug.'];
for (const page of pages) {
  assert.deepEqual(await page.getByRole('listitem').allTextContents(), [...before, ...burst.map((text) => `Grace: ${text}`)]);
}
await point(grace, ada, 222);

// A browser hides the handler's refusal of a WebSocket, so the client has to ask for it.
const nobody = await join(browsers[1], sites[1], ' ');
await nobody.getByText('Sign in first.').waitFor();

await Promise.all(browsers.map((browser) => browser.close()));
console.log('ok');

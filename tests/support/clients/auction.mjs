// A seller and two bidders use the auction site: `node auction.mjs CHROMIUM SERVICES TOKEN TOKEN TOKEN`.
import assert from 'node:assert/strict';
import { chromium } from 'playwright-core';

const [executablePath, baseURL, ...tokens] = process.argv.slice(2);
const [SELLER, KETTLE] = ['<i>Sam</i>', '<img src=x onerror=alert(1)> Kettle'];

const browser = await chromium.launch({ executablePath });
const [sam, ada, bob] = await Promise.all(
  tokens.map(async () => {
    const page = await (await browser.newContext({ baseURL, timezoneId: 'Asia/Tokyo' })).newPage();
    page.setDefaultTimeout(60_000);
    page.on('pageerror', (error) => console.log(error.stack));
    await page.goto('/auctions');
    return page;
  }),
);

const items = (page, list) => page.getByRole('list', { name: list }).getByRole('listitem');
const item = (page, list, hasText) => items(page, list).filter({ hasText });
const see = (page, list, text) => item(page, list, text).waitFor();
const isTold = (page, hasText) => page.getByRole('alert').filter({ hasText }).waitFor();
const click = (within, name) => within.getByRole('button', { name, exact: true }).click();

async function submit(page, label, text, button) {
  await page.getByLabel(label, { exact: true }).fill(text);
  await click(page, button);
}

async function bid(page, title, cents) {
  await page.getByLabel('Your bid in cents').fill(String(cents));
  await click(item(page, 'Ending soon', title), 'Bid');
}

function call(token, method, request) {
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
  return fetch(`${baseURL}/auction.Auction/${method}`, { method: 'POST', headers, body: JSON.stringify(request) });
}

async function offer(id, seconds) {
  assert.equal((await call(tokens[0], 'Offer', { id, title: id, seconds })).status, 200);
}

await submit(sam, 'Title', KETTLE, 'Offer');
await isTold(sam, 'token');
await Promise.all([sam, ada, bob].map((page, at) => submit(page, 'Token', tokens[at], 'Sign in')));

// The search is live before it has a result.
await submit(bob, 'Words', 'kett*', 'Search');
await sam.getByLabel('Seconds').fill('3600');
await submit(sam, 'Title', KETTLE, 'Offer');
await see(ada, 'Ending soon', `${KETTLE}, from ${SELLER}: 0.00`);
await see(bob, 'Found', KETTLE);

await bid(ada, KETTLE, 100);
await see(ada, 'My bids', `${KETTLE}: 1.00, leading`);
await see(bob, 'Ending soon', '1.00 until');
await bid(bob, KETTLE, 100);
await isTold(bob, 'bid more than 100 cents');
await bid(bob, KETTLE, 150);
await see(ada, 'My bids', '1.00, outbid');
await see(bob, 'My bids', '1.50, leading');
assert.deepEqual(await Promise.all([sam, ada, bob].map((page) => items(page, 'My bids').count())), [0, 1, 1]);

for (const hours of [6, 5, 4, 3, 2]) await offer(`Cup ${hours}`, hours * 3600);
await see(ada, 'Ending soon', 'Cup 2');
const titles = async (list) => (await items(ada, list).allTextContents()).map((text) => text.split(',')[0]);
const inOrder = [KETTLE, 'Cup 2', 'Cup 3', 'Cup 4', 'Cup 5', 'Cup 6'];
await items(ada, 'Ending soon').nth(5).waitFor();
assert.deepEqual(await titles('Ending soon'), inOrder);
await submit(ada, "Seller's name", SELLER, 'Show');
await click(ada, 'More');
await see(ada, 'By seller', KETTLE);
assert.deepEqual(await titles('By seller'), inOrder.toReversed());

// On a busy machine, an auction can end before its bid arrives.
for (let seconds = 1; ; seconds *= 2) {
  await offer(`Pan ${seconds}`, seconds);
  const answer = await call(tokens[1], 'PlaceBid', { id: `Pan ${seconds}`, cents: 2500 });
  if (answer.ok) break;
  assert.match(await answer.text(), /the auction has ended/);
}
await see(ada, 'My bids', '25.00, won');
await see(bob, 'Revenue', `${SELLER}: 1 sold for 25.00`);
await item(bob, 'Ending soon', 'Pan').first().waitFor({ state: 'detached' });

for (const page of [sam, ada, bob]) assert.equal(await page.locator('img, i').count(), 0);
await browser.close();
console.log('ok');

// Reads the journal of a chat room with the client of Durable Streams: `node durable_streams.mjs SERVICES..`.
// Each node has a reader of each kind, so in a cluster some read where the room is not.
import assert from 'node:assert/strict';
import { stream } from '@durable-streams/client';

const nodes = process.argv.slice(2);

async function say(text) {
  const body = JSON.stringify({ author: 'Ada', text });
  const answer = await fetch(`${nodes[0]}/chat/tea/messages`, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
  assert.equal(answer.status, 200, await answer.text());
}

const open = (node, options) => stream({ url: `${node}/chat/tea/journal`, ...options });

await say('before');
const past = await open(nodes[0], { live: false });
const [{ seq, type, time, json }, ...others] = await past.json();
assert.deepEqual([seq, type, json.text, others], ['1', 'chat.Message', 'before', []]);
assert.equal(Date.parse(time), Number(json.atMs));

await say('missed');
const opened = nodes.flatMap((node) => ['long-poll', 'sse'].map((live) => open(node, { offset: past.offset, live })));
const readers = (await Promise.all(opened)).map((answer) => answer.jsonStream().getReader());
async function allRead(texts) {
  for (const reader of readers) {
    for (const text of texts) assert.equal((await reader.read()).value.json.text, text);
  }
}
await allRead(['missed']);
for (const texts of [['one'], ['two', 'three', 'four'], ['last']]) {
  for (const text of texts) await say(text);
  await allRead(texts);
}
process.exit(0);

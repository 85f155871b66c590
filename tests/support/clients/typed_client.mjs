// The SDK's client in Node and in a browser, with a real host and a network that fails:
// `node typed_client.mjs CHROMIUM STEAD FOLDER_WITH_PLAYWRIGHT manual.wasm tck-every-kind.wasm`.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { becomes, Host, Relay } from './typed_client_host.mjs';
import * as runtimes from './typed_client_runtimes.mjs';

const [executablePath, binary, clients, manual, model] = process.argv.slice(2);

const host = new Host(binary, mkdtempSync(join(tmpdir(), 'stead-client-')));
process.on('exit', () => {
  host.process?.kill('SIGKILL');
  rmSync(host.dir, { recursive: true, force: true, maxRetries: 5 });
});
await host.start();
// No test makes the module send mail.
const secret = host.stead('secret', 'set', 'MAIL_URL');
secret.child.stdin.end(host.services);
await secret;
await host.stead('deploy', manual, '--allow', host.services, '--secret', 'MAIL_URL');
await host.stead('deploy', model);
const dir = await runtimes.project(host);
const [node, browser, certificate] = await Promise.all([runtimes.node(dir), runtimes.chromium(dir, executablePath, clients), host.certificate()]);
after(() => Promise.all([browser.close(), host.stop('SIGKILL')]));

// Each relay is another origin than that of the page.
const [origin, page] = [host.services, () => browser.open(origin)];
const PLACES = {
  'Node': { open: node, isMultiplexed: true },
  'Chromium with HTTP/2': { open: page, isMultiplexed: true, secure: { ...certificate, ALPNProtocols: ['h2', 'http/1.1'] } },
  'Chromium with HTTP/1.1': { open: page },
};

/** A client that calls through a relay of its own, and a show that nobody else uses. */
async function setUp(context, place, options = {}) {
  const relay = await Relay.before(host, place.secure);
  const { run, close } = await place.open(relay.url);
  context.after(async () => {
    await close();
    relay.close();
  });
  const show = randomUUID();
  await run((t, { show, token, options }) => {
    Object.assign(t, { show, token, refreshes: 0 });
    const give = async ({ refresh }) => {
      if (refresh) [t.token, t.refreshes] = [t.next ?? t.token, t.refreshes + 1];
      return t.token;
    };
    t.open((t.options = { token: give, ...options }));
    t.reserve = (seats) => t.Shows.reserveSeats({ show: t.show, seats });
  }, { show, token: host.token('ada'), options: { url: relay.url, timeoutMs: 120_000, ...options } });
  return {
    relay,
    run,
    show,
    free: async () => (await host.post('tickets.Shows/GetSeats', { show })).free,
    reserve: (seats) => host.post('tickets.Shows/ReserveSeats', { show, seats }),
    seen: (name = 'seats') => run((t, name) => t.seen[name], name),
    async follow() {
      await run((t) => t.follow('seats', t.Shows.watchSeats({ show: t.show })));
      await this.shows(100);
    },
    shows: (free) => becomes(() => run((t) => t.seen.seats.end ?? t.seen.seats.last), { free }),
    /** Runs `start`, which keeps a call in `t.pending`, and breaks the connection once the call has had its effect. */
    async loseResponse(start, hasHadEffect, meanwhile = () => {}) {
      // A rehearsal with another show opens the connection, and leaves a browser with the response to its preflight.
      await run((t) => void (t.show += '-rehearsal'));
      // A request with a write token has a preflight of its own, so the client gets one first.
      await run((t) => t.client.call(t.reserve(1)));
      await run(start);
      await run((t, show) => ((t.show = show), t.pending), show);
      relay.mute();
      await run(start);
      await becomes(hasHadEffect);
      await meanwhile();
      // No protocol allows these bytes. After a plain close, a browser would send its request again by itself.
      relay.cut(place.open === node ? '' : Buffer.alloc(9));
      return run((t) => t.pending);
    },
  };
}

/** How often the action with the step `call` has run for this id. */
const actionRuns = async (id) => (await host.post('stead.tck.v1.EventSourcedTwo/Call', { id })).message.split('x').length - 1;

function testsIn(place) {
  test('each call has a new key, unless it brings one', async (context) => {
    const { run } = await setUp(context, place);
    const found = await run(async (t) => {
      const [plain, keyed] = [t.reserve(1), t.reserve(10).withIdempotencyKey('mine')];
      const found = [];
      for (const call of [plain, plain, keyed, keyed, t.reserve(11).withIdempotencyKey('mine'), t.reserve(500)]) {
        found.push(await t.outcome(t.client.call(call)));
      }
      return found;
    });
    assert.deepEqual(found, [{ free: 99 }, { free: 98 }, { free: 88 }, { free: 88 }, 'InvalidArgument', 'FailedPrecondition']);
  });

  test('a query has the commands before it, and a subscription takes their tokens', async (context) => {
    const { run } = await setUp(context, place);
    const found = await run(async (t) => {
      const found = [];
      for (const seats of [1, 2, 3]) {
        await t.client.call(t.reserve(seats));
        found.push((await t.client.call(t.Listings.get({ show: t.show }))).sold);
      }
      for await (const { free } of t.client.watch(t.Shows.watchSeats({ show: t.show }))) return [...found, free];
    });
    assert.deepEqual(found, [1, 3, 6, 94]);
  });

  test('a command whose response is lost takes effect once', async (context) => {
    const { loseResponse, free } = await setUp(context, place);
    const start = (t) => void (t.pending = t.outcome(t.client.call(t.reserve(3))));
    assert.deepEqual(await loseResponse(start, async () => (await free()) === 97), { free: 97 });
    assert.equal(await free(), 97);
  });

  test('an action is not repeated', async (context) => {
    const { loseResponse, show } = await setUp(context, place);
    const start = (t) => {
      const steps = [{ step: { case: 'call', value: { id: t.show, value: 'x' } } }];
      t.pending = t.outcome(t.client.call(t.ActionModel.processUnary({ groups: [{ steps }] })));
    };
    assert.equal(await loseResponse(start, async () => (await actionRuns(show)) === 1), 'Unknown');
    assert.equal(await actionRuns(show), 1);
  });

  test('a command of a replicated entity is not repeated', async (context) => {
    const { loseResponse, show } = await setUp(context, place);
    let own = 0;
    const others = async () => Number((await host.post('tickets.Reviews/Rate', { show })).ratings) - ++own;
    const start = (t) => void (t.pending = t.outcome(t.client.call(t.Reviews.rate({ show: t.show }))));
    assert.equal(await loseResponse(start, async () => (await others()) === 1), 'Unknown');
    assert.equal(await others(), 1);
  });

  test('a command is not repeated for another user', async (context) => {
    const { loseResponse, free, run } = await setUp(context, place);
    const start = (t) => void (t.pending = t.outcome(t.client.call(t.reserve(3))));
    const logIn = () => run((t, token) => void (t.token = token), host.token('bob'));
    assert.equal(await loseResponse(start, async () => (await free()) === 97, logIn), 'Unknown');
    assert.equal(await free(), 97);
  });

  test('a deadline and a signal end a call that gets no response', async (context) => {
    const { relay, run } = await setUp(context, place);
    relay.mute();
    const found = await run((t) => {
      const calls = [[t.reserve(1).withTimeout(100)], [t.reserve(1), { signal: AbortSignal.timeout(100) }], [t.reserve(1), { signal: AbortSignal.abort() }]];
      return Promise.all(calls.map((call) => t.outcome(t.client.call(...call))));
    });
    assert.deepEqual(found, ['DeadlineExceeded', 'Canceled', 'Canceled']);
  });

  test('calls whose token has expired share one refresh', async (context) => {
    const { run, free } = await setUp(context, place);
    const found = await run(async (t, tokens) => {
      Object.assign(t, tokens);
      await Promise.all([1, 2, 3].map((seats) => t.client.call(t.reserve(seats))));
      const { refreshes } = t;
      t.token = t.next = tokens.token;
      return [refreshes, await t.outcome(t.client.call(t.reserve(1)))];
    }, { token: host.token('ada', -3600), next: host.token('ada') });
    assert.deepEqual([...found, await free()], [1, 'Unauthenticated', 94]);
  });

  test('a subscription outlives its token, and reconnects with a new one', async (context) => {
    const it = await setUp(context, place);
    await it.follow();
    await it.run((t, tokens) => void Object.assign(t, tokens), { token: host.token('ada', -3600), next: host.token('ada') });
    it.relay.cut();
    await becomes(async () => (await it.seen()).interruptions > 0);
    await it.reserve(2);
    await it.shows(98);
    assert.equal(await it.run((t) => t.refreshes), 1);

    await it.run((t, token) => void (t.token = t.next = token), host.token('ada', -3600));
    it.relay.cut();
    await becomes(async () => (await it.seen()).end, 'Unauthenticated');
  });

  test('a wrong request, and an unknown or unary method, end a subscription', async (context) => {
    const { run } = await setUp(context, place);
    await run((t) => {
      t.follow('wrong', t.Shows.watchSeats({ show: '' }));
      t.follow('unary', t.reserve(1));
      t.follow('unknown', { ...t.Shows.watchSeats({ show: t.show }), method: 'Gone' });
    });
    const ended = (end) => ({ interruptions: 0, end });
    await becomes(() => run((t) => t.seen), { wrong: ended('InvalidArgument'), unary: ended('InvalidArgument'), unknown: ended('Unimplemented') });
  });

  test('a subscription leaves a connection that says nothing', async (context) => {
    const it = await setUp(context, place);
    // Without the question to the host, which may wait long on another silent connection.
    await it.run((t) => void t.open({ ...t.options, heartbeatMs: 1000, repeatable: () => true }));
    await it.follow();
    it.relay.mute();
    await it.reserve(5);
    await becomes(async () => (await it.seen()).interruptions > 0);
    it.relay.admit();
    await it.shows(95);
  });

  test('many subscriptions leave room for calls', async (context) => {
    const { relay, run } = await setUp(context, place);
    const follow = async (from, to) => {
      await run((t, [from, to]) => {
        for (let number = from; number < to; number++) t.follow(number, t.Shows.watchSeats({ show: t.show }));
      }, [from, to]);
      const free = await run(async (t) => (await t.client.call(t.reserve(1))).free);
      await becomes(() => run((t, free) => Object.values(t.seen).filter(({ last }) => last?.free === free).length, free), to);
    };
    await follow(0, 20);
    if (!place.isMultiplexed) return;
    assert.equal(relay.connections, 1);
    // More than the host allows on one connection.
    await follow(20, 130);
  });

  test('leaving the loop ends a streamed command at the host', async (context) => {
    const { run, seen } = await setUp(context, place);
    await run((t) => t.follow('room', t.Reviews.join({ show: t.show, name: 'ada' })));
    await becomes(async () => (await seen('room')).last, { names: ['ada'] });
    await run(async (t) => {
      const visit = async () => {
        for await (const { names } of t.client.watch(t.Reviews.join({ show: t.show, name: 'bob' }))) if (names.includes('eve')) break;
      };
      t.pending = visit();
    });
    await becomes(async () => (await seen('room')).last.names.sort(), ['ada', 'bob']);
    await run((t) => (t.follow('other', t.Reviews.join({ show: t.show, name: 'eve' })), t.pending));
    await becomes(async () => (await seen('room')).last.names.sort(), ['ada', 'eve']);
    await run((t) => t.client.close());
    await becomes(async () => (await seen('room')).end, 'ended');
  });

  test('a stream has every message of an action, and its error', async (context) => {
    const { run } = await setUp(context, place);
    const found = await run(async (t) => {
      const groups = [['reply', 'a'], ['reply', 'b'], ['fail', 'c']].map(([kind, message]) => ({ steps: [{ step: { case: kind, value: { message } } }] }));
      const found = [];
      const read = async () => {
        for await (const { message } of t.client.stream(t.ActionModel.processStreamedOut({ groups }))) found.push(message);
      };
      const end = await t.outcome(read());
      return [...found, end];
    });
    assert.deepEqual(found, ['a', 'b', 'FailedPrecondition']);
  });

  // A muted WebSocket never gets to send its request.
  if (!place.isMultiplexed) return;

  test('watching an action does not run it again', async (context) => {
    const { loseResponse, show } = await setUp(context, place);
    const start = (t) => {
      const steps = [{ step: { case: 'call', value: { id: t.show, value: 'x' } } }];
      const results = t.client.watch(t.ActionModel.processStreamedOut({ groups: [{ steps }] }));
      t.pending = t.outcome(results.next().then(() => results.next()));
    };
    assert.equal(await loseResponse(start, async () => (await actionRuns(show)) === 1), 'Unavailable');
    assert.equal(await actionRuns(show), 1);
  });
}

// Side by side, because Chromium takes 20 s to give up a silent connection with HTTP/2.
describe('the client', { concurrency: true }, () => {
  for (const [name, place] of Object.entries(PLACES)) describe(`in ${name}`, { concurrency: 4 }, () => testsIn(place));
});

test('a page behind a proxy with TLS and only HTTP/1.1 is not blocked by its subscriptions', async (context) => {
  const { run } = await setUp(context, { open: browser.open, secure: { ...certificate, ALPNProtocols: ['http/1.1'] } }, { url: undefined });
  await run((t) => Array.from({ length: 8 }, (_, number) => t.follow(number, t.Shows.watchSeats({ show: t.show }))));
  await becomes(() => run((t) => Object.values(t.seen).filter(({ last }) => last).length), 8);
  assert.deepEqual(await run((t) => t.client.call(t.reserve(1))), { free: 99 });
});

test('the hook has one subscription in strict mode, and never shows the result of another request', async (context) => {
  const { run, relay, show } = await setUp(context, PLACES['Chromium with HTTP/1.1']);
  await run((t) => {
    const { createElement, StrictMode } = t.React;
    const Room = ({ name }) => {
      const { data, error, isLive } = t.useLive(t.client, name !== null && t.Reviews.join({ show: name, name }));
      t.renders.push([name, data?.names.join() ?? null]);
      return `${data?.names ?? '-'} ${isLive} ${error ? t.Code[error.code] : ''}`.trim();
    };
    const root = t.createRoot((t.element = document.createElement('div')));
    t.renders = [];
    t.render = (name) => root.render(createElement(StrictMode, null, createElement(Room, { name })));
  });
  const shows = (text) => becomes(() => run((t) => t.element.textContent), text);
  const render = (name) => run((t, name) => t.render(name), name);
  await render(show);
  await shows(`${show} true`);
  await render(show);
  await render(`${show}2`);
  await shows(`${show}2 true`);
  await becomes(() => relay.connections, 1);
  assert.deepEqual((await run((t) => t.renders)).filter(([name, names]) => names && names !== name), []);

  relay.cut();
  relay.mute();
  await shows(`${show}2 false`);
  await render(null);
  await shows('- false');
  relay.cut();
  await render('');
  await shows('- false InvalidArgument');
});

test('what a proxy or an overloaded host responds decides about further attempts', async (context) => {
  const [script, keys] = [[], []];
  const server = createServer((request, response) => {
    keys.push(request.headers['idempotency-key']);
    const [status, code] = script.shift();
    if (!code) return response.writeHead(status, { 'content-type': status === 200 ? 'application/proto' : 'text/html' }).end();
    response.writeHead(status, { 'content-type': 'application/json', 'stead-error': 'other' }).end(JSON.stringify({ code }));
  });
  await new Promise((listening) => server.listen(0, '127.0.0.1', listening));
  const url = `http://127.0.0.1:${server.address().port}`;
  const { run, close } = await node();
  context.after(close);
  const call = (options) => run((t) => t.outcome(t.open({ url, ...options }).call(t.Shows.reserveSeats({}))));
  const full = [429, 'resource_exhausted'];
  const cases = [
    [[[502], [503, 'unavailable'], [409, 'aborted'], [200]], { free: 0 }],
    [[full, full, full, full], 'ResourceExhausted'],
    [[[500, 'internal']], 'Internal'],
    // The first attempt may have arrived.
    [[[504], [403, 'permission_denied']], 'Unknown'],
  ];
  for (const [responses, outcome] of cases) {
    script.push(...responses);
    assert.deepEqual(await call({ http2: false, repeatable: () => true, timeoutMs: 120_000 }), outcome);
    assert.deepEqual([script.length, new Set(keys.splice(0)).size], [0, 1]);
  }
  server.closeAllConnections();
  await new Promise((closed) => server.close(closed));
  // A request that never left is not in doubt. The deadline may fall into an attempt, so ask until it does not.
  await becomes(() => call({ timeoutMs: 500 }), 'Unavailable');
});

test('wrong settings are named, and no token is shown', async () => {
  const { run } = await node();
  await assert.rejects(run((t) => t.createClient()), /url must be/);
  await assert.rejects(run((t) => t.createClient({ url: 'localhost:7832' })), /url must be/);
  await assert.rejects(run((t) => t.createClient({ url: host.services, timeoutMs: Infinity })), /timeoutMs takes/);
  const call = (token) => run((t) => t.createClient({ url: host.services, token }).call(t.Listings.list({})));
  await assert.rejects(call('hunter\n2'), ({ message }) => /token must be/.test(message) && !message.includes('hunter'));
  await assert.rejects(call(() => Promise.reject(new Error('offline'))), /\[unavailable\] there is no token: Error: offline/);
  await call(`${host.token('ada')}\n`);
});

test('calls and subscriptions go on after a stop and after a crash of the host', async (context) => {
  const all = await Promise.all(Object.values(PLACES).map((place) => setUp(context, place)));
  const each = (work) => Promise.all(all.map(work));
  await each((it) => it.follow());
  for (const [signal, free] of [['SIGTERM', 99], ['SIGKILL', 98]]) {
    await host.stop(signal);
    await each((it) => it.run((t) => void (t.pending = t.outcome(t.client.call(t.reserve(1))))));
    await host.start();
    await each(async (it) => assert.deepEqual(await it.run((t) => t.pending), { free }));
    await each((it) => it.shows(free));
  }
});

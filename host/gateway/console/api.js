// The admin API, and the hooks with which pages read it.
import { useLayoutEffect, useReducer, useRef, useState } from './preact.js';

// Relative to the page, so that the console also works behind a path prefix.
const BASE = new URL('./', document.baseURI);
const REQUEST_ID = 'x-request-id';
const TOKEN = 'stead-admin-token';

export class HostError extends Error {
  constructor(code, message, requestId) {
    super(message);
    this.code = code;
    this.requestId = requestId;
  }
}

// Whether the host wants a token that the page does not have. `told` is why the last one was refused.
export const access = { isClosed: false, told: '', onChange: () => {} };

export const hasToken = () => sessionStorage.getItem(TOKEN) !== null;

export function setToken(token) {
  if (token) sessionStorage.setItem(TOKEN, token);
  else sessionStorage.removeItem(TOKEN);
  Object.assign(access, { isClosed: !token, told: '' });
  access.onChange();
}

async function send(path, options, signal) {
  const headers = { ...options.headers };
  const token = sessionStorage.getItem(TOKEN);
  if (token !== null) headers.authorization = `Bearer ${token}`;
  let response;
  try {
    response = await fetch(new URL(path, BASE), { ...options, headers, signal, cache: 'no-store' });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new HostError('unreachable', `The host does not answer at ${BASE.host}. Does it run?`);
  }
  if (response.ok) return response;
  const text = await response.text();
  let fault = {};
  try {
    fault = JSON.parse(text);
  } catch {
    // A proxy may answer with a page of its own.
  }
  const sentence = fault.message || `${BASE.host} answered ${response.status} ${response.statusText}`;
  if (response.status === 401 && !options.isOfFunction) {
    sessionStorage.removeItem(TOKEN);
    Object.assign(access, { isClosed: true, told: token === null ? '' : sentence });
    access.onChange();
  }
  throw new HostError(fault.code || String(response.status), sentence, response.headers.get(REQUEST_ID));
}

const post = (method, request, signal, isOfFunction) => send(`stead.admin.v1.Admin/${method}`, {
  method: 'POST',
  // Adding up a large store takes longer than the default deadline.
  headers: { 'content-type': 'application/json', ...(method === 'GetStoreUsage' && { 'connect-timeout-ms': '600000' }) },
  body: JSON.stringify(request),
  isOfFunction,
}, signal);

// Answers that no page has asked for yet, by method.
const prefetched = new Map();

// Calls a method of `stead.admin.v1.Admin`.
export async function ask(method, request = {}, signal) {
  return prefetched.get(method) ?? (await post(method, request, signal)).json();
}

// Calls methods without parameters, and then has `show` find their answers. Does not wait long for a slow host.
export async function prefetch(methods, show) {
  for (const method of methods) prefetched.set(method, ask(method));
  await Promise.race([Promise.allSettled(prefetched.values()), new Promise((resolve) => setTimeout(resolve, 100))]);
  show();
  setTimeout(() => prefetched.clear());
}

// Calls a function. An error may be the function's own, even one about a token.
export async function callFunction(request) {
  const response = await post('CallMethod', request, undefined, true);
  return { ...(await response.json()), requestId: response.headers.get(REQUEST_ID) };
}

// Calls a function that streams, until it ends or `signal` aborts.
export async function streamFunction({ service, method, ...request }, signal, onReply) {
  const headers = { 'content-type': 'application/json', accept: 'text/event-stream' };
  const options = { method: 'POST', headers, body: JSON.stringify(request), isOfFunction: true };
  const response = await send(`v1/services/${service}/methods/${method}:stream`, options, signal);
  await readEvents(response, onReply);
  return response.headers.get(REQUEST_ID);
}

export const watch = async (path, query, signal, onMessage) =>
  readEvents(await send(`v1/${path}?${new URLSearchParams(query)}`, {}, signal), onMessage);

// Reads server-sent events until the host ends them. EventSource cannot send a token.
async function readEvents(response, onMessage) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let unread = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const pieces = (unread + value).split('\n\n');
    unread = pieces.pop();
    for (const piece of pieces) {
      const field = (name) => piece.split('\n').find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2);
      const message = JSON.parse(field('data') ?? '{}');
      if (field('event') === 'end') return;
      if (field('event') === 'error') throw new HostError(message.code, message.message, response.headers.get(REQUEST_ID));
      // A quiet stream has comments, which keep it open.
      if (field('data') !== undefined) onMessage(message);
    }
  }
}

function becomesVisible(signal) {
  if (!document.hidden) return Promise.resolve();
  return new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true, signal }));
}

// Calls `work` now and then every `ms` milliseconds, while the page is visible, until `signal` aborts.
export async function repeat(work, ms, signal) {
  while (!signal.aborted) {
    await becomesVisible(signal);
    await work();
    if (!ms) return;
    await new Promise((resolve) => setTimeout(resolve, ms));
  }
}

// What `load` returns, loaded again when an input changes, after `reload()`, and every `ms` milliseconds. The data of
// before stay while new ones are loaded.
export function useData(load, inputs, ms) {
  const [state, setState] = useState({});
  const [round, reload] = useReducer((round) => round + 1, 0);
  const latest = useRef();
  latest.current = load;
  // An ordinary effect would send the request only after the next frame.
  useLayoutEffect(() => {
    const stop = new AbortController();
    repeat(async () => {
      try {
        const data = await latest.current(stop.signal);
        if (!stop.signal.aborted) setState({ data });
      } catch (error) {
        if (!stop.signal.aborted) setState(({ data }) => ({ data, error }));
      }
    }, ms, stop.signal);
    return () => stop.abort();
  }, [...inputs, round]);
  return { ...state, reload };
}

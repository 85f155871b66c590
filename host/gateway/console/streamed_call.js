// A call whose request or answer streams, and its replies as they come.
import { streamFunction } from './api.js';
import { Decoded, Fault, Time, count } from './parts.js';
import { html, useEffect, useRef, useState } from './preact.js';

const KEPT = 50;
const SHOWN_EVERY_MS = 50;

// `start` ends the call before, and so does leaving the page.
export function useStreamedCall() {
  const [call, setCall] = useState();
  const running = useRef();
  const stop = () => running.current?.abort();
  useEffect(() => stop, []);
  const start = async (request) => {
    stop();
    const own = new AbortController();
    running.current = own;
    const call = { replies: [], total: 0, state: 'open' };
    let timer;
    const show = () => {
      timer = undefined;
      if (running.current === own) setCall({ ...call });
    };
    show();
    try {
      call.requestId = await streamFunction(request, own.signal, (reply) => {
        call.total += 1;
        call.replies = [{ reply, number: call.total, at: Date.now() }, ...call.replies.slice(0, KEPT - 1)];
        timer ??= setTimeout(show, SHOWN_EVERY_MS);
      });
      call.state = 'ended';
    } catch (error) {
      Object.assign(call, own.signal.aborted ? { state: 'stopped' } : { state: 'failed', error, requestId: error.requestId });
    }
    show();
  };
  return { call, start, stop };
}

export const Replies = ({ call: { replies, total, state, error } }) => html`<section aria-label="Replies">
  <h2>${count(total, 'reply', 'replies')} <small role="status">${state}</small></h2>
  <${Fault} error=${error} />
  <ol class="events">${replies.map(({ reply, number, at }) => html`<li key=${number}>
    <p class="event"><span class="seq">${number}</span> <${Time} at=${at} /></p>
    <${Decoded} message=${reply} label=${`Reply ${number}`} />
  </li>`)}</ol>
  ${total > KEPT && html`<p class="quiet">The page keeps the newest ${KEPT}.</p>`}
</section>`;

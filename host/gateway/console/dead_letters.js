// Calls that ran out of tries: an operator tries them again, or drops them.
import { ask, useData } from './api.js';
import { EntityLink } from './entities.js';
import { Decoded, Empty, Head, Loaded, PAGE_SIZE, Pages, Table, Time, act, confirmAndAct, count, right, shortName, to } from './parts.js';
import { html, useState } from './preact.js';

const AT_ONCE = 8;

// Does `work` for each id, some at the same time. Fails with the first error, once all have ended.
async function forEach(ids, work) {
  const left = [...ids];
  const errors = [];
  const run = async () => {
    while (left.length) await work(left.shift()).catch((error) => errors.push(error));
  };
  await Promise.all(Array.from({ length: AT_ONCE }, run));
  if (errors.length) throw new Error(ids.length === 1 ? errors[0].message : `${errors.length} of ${ids.length} failed: ${errors[0].message}`);
}

function Request({ id }) {
  const letter = useData((signal) => ask('GetDeadLetter', { id }, signal), []);
  return html`<${Loaded} ...${letter}>${({ request }) => html`<${Decoded} message=${request} label="Request" />`}<//>`;
}

export function DeadLetters({ query: { after = '' } }) {
  const page = useData((signal) => ask('ListDeadLetters', { pageSize: PAGE_SIZE, pageToken: after }, signal), [after], 3000);
  const [picked, setPicked] = useState(new Set());
  const [opened, setOpened] = useState();
  const letters = page.data?.deadLetters ?? [];
  const chosen = letters.filter(({ id }) => picked.has(id)).map(({ id }) => id);
  const pick = (ids, isPicked) => {
    const next = new Set(picked);
    for (const id of ids) next[isPicked ? 'add' : 'delete'](id);
    setPicked(next);
  };
  const isDone = () => {
    setPicked(new Set());
    page.reload();
  };
  const retry = async () => {
    await act(async () => {
      await forEach(chosen, (id) => ask('RetryDeadLetter', { id }));
      return `${count(chosen.length, 'call')} tried again`;
    });
    isDone();
  };
  const drop = () => {
    const question = {
      title: `Drop ${count(chosen.length, 'dead letter')}?`, action: 'Drop', isDanger: true,
      body: html`<p>The ${chosen.length === 1 ? 'call is' : 'calls are'} never made.</p>`,
    };
    confirmAndAct(question, isDone, async () => {
      await forEach(chosen, (id) => ask('DropDeadLetter', { id }));
      return `${count(chosen.length, 'dead letter')} dropped`;
    });
  };
  const all = html`<input type="checkbox" aria-label="All on this page" checked=${chosen.length > 0 && chosen.length === letters.length}
    onChange=${(event) => pick(letters.map(({ id }) => id), event.target.checked)} />`;
  return html`<${Head} title="Dead letters" />
    <${Loaded} ...${page}>${({ nextPageToken }) => {
      if (!letters.length) return html`<${Empty} title="There are no dead letters"><p>A call that an entity asked for, and that fails again and again, waits here for you.</p><//>`;
      return html`
        <div class="filters">
          <button class="main" disabled=${!chosen.length} onClick=${retry}>Try again</button>
          <button disabled=${!chosen.length} onClick=${drop}>Drop</button>
          <span class="quiet">${chosen.length ? `${chosen.length} chosen` : 'Choose some'}</span>
        </div>
        <${Table} label="Dead letters" columns=${[all, 'Called', 'By', 'Since', right('Tries'), 'Last error', '']}>
          ${letters.map((letter) => html`
            <tr key=${letter.id}>
              <td><input type="checkbox" aria-label=${`Choose ${letter.id}`} checked=${picked.has(letter.id)} onChange=${(event) => pick([letter.id], event.target.checked)} /></td>
              <td><a href=${to('functions', letter.service, letter.method)}>${shortName(letter.service)}/${letter.method}</a></td>
              <td class="tight"><${EntityLink} journal=${letter.journal} id=${letter.entityId} /> <span class="quiet">${letter.journal}</span></td>
              <td><${Time} at=${letter.createTime} /></td>
              <td class="number">${letter.tries}</td>
              <td class="is-fault">${letter.error}</td>
              <td class="actions"><button aria-expanded=${opened === letter.id} onClick=${() => setOpened(opened === letter.id ? undefined : letter.id)}>Request</button></td>
            </tr>
            ${opened === letter.id && html`<tr class="under"><td></td><td colspan="6"><${Request} key=${letter.id} id=${letter.id} /></td></tr>`}`)}
        <//>
        <${Pages} after=${after} next=${nextPageToken} address=${(after) => to('dead-letters', { after })} />`;
    }}<//>`;
}

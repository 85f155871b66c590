// What the store's bytes are for, and what waits to be purged.
import { ask, useData } from './api.js';
import { Head, Loaded, Table, bytes, number, right, to } from './parts.js';
import { html } from './preact.js';

const PARTS = Object.entries({ eventBytes: 'Events', snapshotBytes: 'Snapshots', receiptBytes: 'Receipts', effectBytes: 'Effects', timerBytes: 'Timers' });

/** @param {{ usage: Record<string, string> }} props */
function JournalRow({ usage }) {
  const type = usage.service || usage.journal;
  return html`<tr>
    <td><a href=${to('entities', { type })}>${usage.journal}</a>${!usage.service && ' (not live)'}</td>
    <td class="number">${number(usage.entities)}</td>
    <td class="number">${Number(usage.deletedEntities) ? html`<a href=${to('entities', { type, state: 'DELETED' })}>${number(usage.deletedEntities)}</a>` : 0}</td>
    ${PARTS.map(([name]) => html`<td class="number">${bytes(usage[name])}</td>`)}
  </tr>`;
}

export function Store() {
  // The host reads the whole store for this, so the page does not ask again by itself.
  const usage = useData((signal) => ask('GetStoreUsage', {}, signal), []);
  return html`<${Head} title="Store" />
    <${Loaded} ...${usage}>${({ store, diskBytes, freeBytes, moduleBytes, journals, views, waiting }) => html`
      <div class="facts">
        <span>${store === 'sqlite' ? 'SQLite' : 'PostgreSQL'}</span><span>${bytes(diskBytes)} on disk</span>
        ${Number(freeBytes) > 0 && html`<span>${bytes(freeBytes)} free for reuse</span>`}
        <span>${bytes(moduleBytes)} of modules</span>
        <button type="button" onClick=${usage.reload}>Measure again</button>
      </div>
      ${journals.length > 0 && html`<section><h2>Journals <small>without indexes</small></h2>
        <${Table} label="Journals" columns=${['Journal', right('Entities'), right('Deleted'), ...PARTS.map(([, title]) => right(title))]}>
          ${journals.map((journal) => html`<${JournalRow} usage=${journal} />`)}
        <//></section>`}
      ${views.length > 0 && html`<section><h2>Views</h2>
        <${Table} label="Views" columns=${['Group', right('Rows'), right('Size')]}>
          ${views.map((view) => html`<tr><td>${view.group}</td><td class="number">${number(view.rows)}</td><td class="number">${bytes(view.bytes)}</td></tr>`)}
        <//></section>`}
      <section><h2>Waiting to be purged</h2>
        ${waiting.length ? html`<${Table} label="Waiting to be purged" columns=${['Journal', right('Entities'), 'Why']}>
          ${waiting.map((late) => html`<tr><td>${late.journal}</td><td class="number">${number(late.count)}</td><td>${late.reason}</td></tr>`)}
        <//>` : html`<p class="quiet">No purge is late.</p>`}
      </section>`}<//>`;
}

// Deleting, restoring and erasing entities.
import { ask } from './api.js';
import { Table, act, confirmAndAct, count, number, right, to } from './parts.js';
import { html, useState } from './preact.js';

/** @typedef {{ type: string, id: string, after: () => void }} Target */

const GRACE = 'Timers end. Until the data is purged, Restore in the list of deleted entities undoes this.';
const REMOVED = Object.entries({
  events: 'Events', snapshots: 'Snapshots', receipts: 'Receipts', effects: 'Effects',
  deadLetters: 'Dead letters', timers: 'Timers', viewRows: 'View rows', outputEntries: 'Output',
});

/** @param {number} total */
const entities = (total) => count(total, 'entity', 'entities');

/** @param {Target} props */
export function Delete({ type, id, after }) {
  const question = { title: `Delete ${id}?`, action: 'Delete', isDanger: true, body: html`<p>Its next command finds a new entity. ${GRACE}</p>` };
  const onClick = () => confirmAndAct(question, after, async () => {
    await ask('DeleteEntity', { entityType: type, id });
    location.hash = to('entities', { type, prefix: id, state: 'DELETED' });
    return `${id} is deleted`;
  });
  return html`<button onClick=${onClick}>Delete</button>`;
}

/** @param {Target} props */
export function Restore({ type, id, after }) {
  const onClick = () => act(async () => {
    await ask('RestoreEntity', { entityType: type, id });
    return `${id} is restored, without its timers`;
  }).then(after);
  return html`<button aria-label=${`Restore ${id}`} onClick=${onClick}>Restore</button>`;
}

/** @param {Target & { onErased: (report: object) => void }} props */
export function Erase({ type, id, after, onErased }) {
  const onClick = () => {
    const request = { entityType: type, id, withForks: false };
    const body = html`<p>Its data goes from every place that the host controls. Nothing brings it back.</p>
      <p><label><input type="checkbox" onChange=${(event) => { request.withForks = event.target.checked; }} /> Also erase its forks</label></p>`;
    confirmAndAct({ title: `Erase ${id}?`, action: 'Erase for ever', isDanger: true, body }, after, async () => {
      onErased(await ask('EraseEntity', request));
      return `${id} is erased`;
    });
  };
  return html`<button onClick=${onClick}>Erase</button>`;
}

/** @param {{ report: { entities: Record<string, string>[], beyondReach: string[] } }} props */
export const Erased = ({ report }) => html`<section><h2>Erased</h2>
    <${Table} label="Erased" columns=${['Id', ...REMOVED.map(([, title]) => right(title))]}>
      ${report.entities.map((entity) => html`<tr><td class="name">${entity.id}</td>${REMOVED.map(([name]) => html`<td class="number">${number(entity[name])}</td>`)}</tr>`)}
    <//>
  </section>
  ${report.beyondReach.length > 0 && html`<section><h2>Beyond the host's reach</h2>${report.beyondReach.map((place) => html`<p>${place}</p>`)}</section>`}`;

/** Deletes or counts, page by page. @param {object} request */
async function deleteAll(request) {
  const all = { total: 0, left: 0, first: '' };
  let pageToken = '';
  do {
    const page = await ask('DeleteEntities', { ...request, pageToken });
    all.total += page.count;
    all.left += page.undeleted.length;
    for (const { id, reason } of page.undeleted) all.first ||= `${id}: ${reason}`;
    pageToken = page.nextPageToken;
  } while (pageToken);
  return all;
}

/** @param {{ type: string, prefix: string, isTyping: boolean, after: () => void }} props */
export function DeleteMany({ type, prefix, isTyping, after }) {
  const [isBusy, setBusy] = useState(false);
  const request = { entityType: type, idPrefix: prefix, all: !prefix };
  const onClick = async () => {
    setBusy(true);
    let found = 0;
    await act(async () => {
      found = (await deleteAll({ ...request, validateOnly: true })).total;
      return `${entities(found)} found`;
    });
    const body = html`<p>Every entity of <code>${type}</code>${prefix && html` whose id begins with <code>${prefix}</code>`} is deleted. ${GRACE}</p>`;
    if (found) {
      await confirmAndAct({ title: `Delete ${entities(found)}?`, action: 'Delete', isDanger: true, body }, after, async () => {
        const { total, left, first } = await deleteAll(request);
        if (left) throw new Error(`${entities(total)} deleted, and ${number(left)} not, such as ${first}`);
        return `${entities(total)} deleted`;
      });
    }
    setBusy(false);
  };
  return html`<button disabled=${isBusy || isTyping} onClick=${onClick}>${prefix ? 'Delete these' : 'Delete all'}</button>`;
}

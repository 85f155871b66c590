// Consumer groups and views: how far they are, and which events fail.
import { ask, useData } from './api.js';
import { EntityLink } from './entities.js';
import { Empty, Head, Loaded, Table, Time, confirmAndAct, number, right, shortName, to } from './parts.js';
import { html } from './preact.js';

export function Consumers() {
  const found = useData((signal) => ask('ListConsumers', {}, signal), [], 2000);
  const change = (question, method, request, done) => confirmAndAct({ isDanger: true, ...question }, found.reload, async () => {
    await ask(method, request);
    return done;
  });
  const reset = (group, to, where, body) => () =>
    change({ title: `Have ${group} continue ${where}?`, action: 'Continue', body: html`<p>${body}</p>` }, 'ResetConsumer', { group, to }, `${group} continues ${where}`);
  const remove = (group) => () =>
    change({ title: `Delete ${group}?`, action: 'Delete', body: html`<p>No live service has it. Its position, or the rows of the view, are deleted.</p>` }, 'DeleteConsumer', { group }, `${group} is deleted`);
  const skip = (group, { entityId, seq }) => () =>
    change({ title: `Skip event ${seq} of ${entityId}?`, action: 'Skip', body: html`<p>${group} never gets this event.</p>` }, 'SkipEvent', { group, entityId, seq }, `Event ${seq} of ${entityId} is skipped`);

  const Row = ({ consumer }) => html`
    <tr>
      <td>${consumer.group}${consumer.view && (consumer.serving ? html` <span class="badge">serving</span>` : html` <span class="quiet">not serving</span>`)}</td>
      <td>${consumer.journal && html`<a href=${to('entities', { type: consumer.journal })}>${consumer.journal}</a>`} ${consumer.topic}</td>
      <td>${consumer.service ? html`<a href=${to('functions', consumer.service)}>${shortName(consumer.service)}</a>` : html`<span class="quiet">no live service</span>`}</td>
      <td class="number">${number(consumer.behind)}</td>
      <td class="actions">
        ${!consumer.view && consumer.journal && html`
          <button onClick=${reset(consumer.group, 'BEGINNING', 'from the beginning', 'It gets every stored event again.')}>From the beginning</button>
          <button onClick=${reset(consumer.group, 'NOW', 'from now', 'It never gets the events that it has not read yet.')}>From now</button>`}
        ${consumer.serving && consumer.service && html`<a href=${to('consumers', consumer.service)}>Rows</a>`}
        ${consumer.deadLetters > 0 && html`<a href=${to('dead-letters')}>Dead letters</a>`}
        ${!consumer.service && html`<button onClick=${remove(consumer.group)}>Delete</button>`}
      </td>
    </tr>
    ${consumer.waitingReason && html`<tr class="under"><td colspan="5" class="is-fault">${consumer.waitingReason}</td></tr>`}
    ${consumer.audit && html`<tr class="under"><td colspan="5" class="quiet">The audit has compared the new code with the old for ${number(consumer.audit.checked)} entities.</td></tr>`}
    ${consumer.laggards.filter((laggard) => !laggard.delayed).map((laggard) => html`<tr class="under">
      <td colspan="4"><p>Event ${laggard.seq} of <${EntityLink} journal=${consumer.journal} id=${laggard.entityId} /> fails, ${laggard.tries} times so far. Next try <${Time} at=${laggard.nextTryTime} />.</p>
        <p class="is-fault">${laggard.error}</p></td>
      <td class="actions"><button onClick=${skip(consumer.group, laggard)}>Skip</button></td>
    </tr>`)}
    ${consumer.moreLaggards && html`<tr class="under"><td colspan="5">There are more entities whose events fail.</td></tr>`}`;

  const columns = ['Name', 'Reads', 'Service', right('Behind'), ''];
  return html`<${Head} title="Consumers and views" />
    <${Loaded} ...${found}>${({ consumers }) => {
      if (!consumers.length) return html`<${Empty} title="Nothing consumes events"><p>An action whose method is marked <code>(stead.consume)</code> gets the events of other entities, and a view makes a table of them.</p><//>`;
      return [['Consumer groups', false], ['Views', true]].map(([title, isView]) => {
        const shown = consumers.filter((consumer) => consumer.view === isView);
        return shown.length > 0 && html`<section><h2>${title}</h2>
          <${Table} label=${title} columns=${columns}>${shown.map((consumer) => html`<${Row} key=${consumer.group} consumer=${consumer} />`)}<//>
        </section>`;
      });
    }}<//>`;
}

// Methods that the host calls by a calendar.
import { ask, useData } from './api.js';
import { Empty, Head, Loaded, Table, Time, confirmAndAct, right, shortName, to } from './parts.js';
import { html } from './preact.js';

export function Schedules() {
  const found = useData((signal) => ask('ListSchedules', {}, signal), [], 2000);
  const order = (action, name, body, done) => html`<button onClick=${() =>
    confirmAndAct({ title: `${action} ${name}?`, action, body: html`<p>${body}</p>` }, found.reload, async () => {
      await ask(`${action}Schedule`, { name });
      return `${name} ${done}`;
    })}>${action}</button>`;
  const row = ({ name, cron, zone, paused, nextTime, lastRun, skipped }) => html`<tr key=${name}>
    <td><a href=${to('functions', ...name.split('/'))}>${shortName(name)}</a></td>
    <td><code>${cron}</code> ${zone}</td>
    <td>${paused ? 'paused' : html`<${Time} at=${nextTime} />`}</td>
    <td>${lastRun && html`<${Time} at=${lastRun.startTime} />, ${lastRun.state.toLowerCase().replace('_', ' ')}<p class="is-fault">${lastRun.error}</p>`}</td>
    <td class="number">${skipped}</td>
    <td class="actions">
      ${order('Run', name, 'The method is called now.', 'runs')}
      ${paused ? order('Resume', name, 'It continues with its next time.', 'is resumed') : order('Pause', name, 'No run starts until it is resumed.', 'is paused')}
    </td>
  </tr>`;
  return html`<${Head} title="Schedules" />
    <${Loaded} ...${found}>${({ schedules }) => (schedules.length
      ? html`<${Table} label="Schedules" columns=${['Method', 'Calendar', 'Next run', 'Last run', right('Skipped'), '']}>${schedules.map(row)}<//>`
      : html`<${Empty} title="There are no schedules"><p>The host calls a method with <code>(stead.cron)</code> by its calendar.</p><//>`)}<//>`;
}

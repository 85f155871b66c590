// Revisions, their verification, and the canary.
import { ask, useData } from './api.js';
import { NothingDeployed } from './functions.js';
import { Head, Loaded, Long, PAGE_SIZE, Table, Time, bytes, confirmAndAct, count, number, right, secondsOf, span, to } from './parts.js';
import { html } from './preact.js';

// `[what happened, module]` for each module that is not in both.
export function changes(before, after) {
  const missingIn = (other) => (module) => !other.some(({ digest }) => digest === module.digest);
  const gone = before.filter(missingIn(after));
  const come = after.filter(missingIn(before));
  const named = (modules, { name }) => modules.some((other) => other.name === name);
  return [
    ...come.map((module) => [named(gone, module) ? 'replaced' : 'added', module]),
    ...gone.filter((module) => !named(come, module)).map((module) => ['removed', module]),
  ];
}

const Changes = ({ of }) => of.length
  ? html`<ul class="changes">${of.map(([what, module]) => html`<li>
      <span class=${`change ${what}`}>${what}</span> ${module.name || 'a module'} <${Long} text=${module.digest} what="digest" />
    </li>`)}</ul>`
  : html`<p class="quiet">The same modules</p>`;

function Share({ title, share, percent }) {
  return html`<tr><th scope="row">${title}</th><td class="number">${percent} %</td><td class="number">${number(share.commands)}</td><td class="number">${number(share.entities)}</td>
    <td class=${Number(share.crashed) ? 'number is-fault' : 'number'}>${number(share.crashed)}</td>
    <td>${share.rejected.map(({ code, entities }) => `${code} ${number(entities)}`).join(', ')}</td>
    <td class="number">${share.median && span(secondsOf(share.median))}</td></tr>`;
}

function Canary({ canary, reload }) {
  const { percents = [] } = canary.steps ?? {};
  const next = percents.find((percent) => percent > canary.percent) ?? 100;
  const step = () => confirmAndAct({ title: `Give the new modules to ${next} % of the entities?`, action: 'Take the step' }, reload, async () => {
    await ask('TakeCanaryStep');
    return `${next} % of the entities have the new modules`;
  });
  const undo = () => {
    const question = {
      title: 'Undo the canary?', action: 'Undo', isDanger: true,
      body: html`<p>All entities go back to the modules of revision ${canary.fromRevision}. No command is lost.</p>`,
    };
    confirmAndAct(question, reload, async () => `Revision ${(await ask('RollBack', { revision: canary.fromRevision })).revision} is live, without the canary`);
  };
  return html`<section class="card" aria-label="Canary">
    <h2>Canary <small>${canary.percent} % of the entities have the new modules</small></h2>
    <div class="bar" role="img" aria-label=${`${canary.percent} %`}><span style=${{ width: `${canary.percent}%` }}></span>
      ${percents.map((percent) => html`<i style=${{ left: `${percent}%` }}></i>`)}</div>
    ${canary.broken.map((reason) => html`<p class="is-fault">${reason}</p>`)}
    <p class="quiet">${canary.nextStepTime
      ? html`The next step, ${next} %, comes <${Time} at=${canary.nextStepTime} />. The host undoes the canary if it is worse.`
      : 'An operator takes the next step.'}</p>
    <${Table} label="Both shares since the step began" columns=${['', right('Share'), right('Commands'), right('Entities'), right('Crashed'), 'Rejected', right('Median')]}>
      <${Share} title="New" share=${canary.newCode} percent=${canary.percent} />
      <${Share} title="Old" share=${canary.oldCode} percent=${100 - canary.percent} />
    <//>
    <div class="buttons"><button class="main" onClick=${step}>Go to ${next} %</button><button onClick=${undo}>Undo</button></div>
  </section>`;
}

// The verifications that run, and the newest one.
function Verifications() {
  const { data } = useData((signal) => ask('ListVerifications', {}, signal), [], 2000);
  const shown = (data?.verifications ?? []).filter(({ state }, at, all) => state === 'running' || at === all.length - 1);
  return shown.map(({ purpose, state, journals, journalsExpected, events, unreadableCount, timeLeft, startTime }) => {
    const percent = Math.min(100, Math.floor((100 * journals) / (Number(journalsExpected) || Infinity)));
    return html`<section class="card">
      <h2>Verification <small>${purpose}, ${state}</small></h2>
      ${state === 'running' && html`<div class="bar" role="progressbar" aria-label="Journals read" aria-valuenow=${percent}><span style=${{ width: `${percent}%` }}></span></div>`}
      <p class="quiet">Began <${Time} at=${startTime} />. Read ${count(journals, 'journal')} with ${count(events, 'event')}.
        ${state === 'running' && timeLeft && ` About ${span(secondsOf(timeLeft))} are left.`}</p>
      ${Number(unreadableCount) > 0 && html`<p class="is-fault">The new code cannot read ${count(unreadableCount, 'journal')}.</p>`}
    </section>`;
  });
}

async function load(pageToken, signal) {
  const canary = ask('GetCanary', {}, signal).catch((error) => {
    if (error.code === 'not_found') return undefined;
    throw error;
  });
  // One more than a page shows, to compare the last one with.
  const page = await ask('ListRevisions', { pageSize: PAGE_SIZE + 1, pageToken }, signal);
  const live = pageToken ? (await ask('ListRevisions', { pageSize: 1 }, signal)).revisions[0] : page.revisions[0];
  return { ...page, live, canary: await canary };
}

export function Deployments({ query: { after = '' } }) {
  const found = useData((signal) => load(after, signal), [after], 5000);
  const rollBack = (revision, live) => {
    const question = {
      title: `Roll back to revision ${revision.revision}?`, action: 'Roll back', isDanger: true,
      body: html`<p>Its modules become live again, as a new revision. Compared with the live one:</p><${Changes} of=${changes(live.modules, revision.modules)} />`,
    };
    confirmAndAct(question, found.reload, async () => `Revision ${(await ask('RollBack', { revision: revision.revision })).revision} is live, with the modules of revision ${revision.revision}`);
  };
  return html`<${Head} title="Deployments" />
    <${Loaded} ...${found}>${({ revisions, canary, live }) => {
      if (!revisions.length) return html`<${NothingDeployed} />`;
      const shown = revisions.slice(0, PAGE_SIZE);
      return html`
        <${Verifications} />
        ${canary && html`<${Canary} canary=${canary} reload=${found.reload} />`}
        <ol class="revisions">${shown.map((revision, at) => html`<li key=${revision.revision} class="card">
          <div>
            <h2>Revision ${revision.revision} ${revision.live && html`<span class="badge">live</span>`}</h2>
            <p class="quiet"><${Time} at=${revision.createTime} /></p>
          </div>
          <div>
            ${revision.note && html`<p>${revision.note}</p>`}
            ${revision.canaryPercent > 0
              ? html`<p>${revision.canaryPercent} % of the entities have ${revision.canaryModules.map((module) => module.name).join(', ')}</p>`
              : html`<${Changes} of=${changes(revisions[at + 1]?.modules ?? [], revision.modules)} />`}
            <details><summary>${count(revision.modules.length, 'module')}</summary>
              <ul class="changes">${revision.modules.map((module) => html`<li>${module.name} <${Long} text=${module.digest} what="digest" /> <span class="quiet">${bytes(module.bytes)}</span>
                ${revision.grants.filter((grant) => grant.moduleDigest === module.digest).map((grant) => html` <code>${grant.allow}</code>`)}</li>`)}</ul>
            </details>
          </div>
          ${!revision.live && html`<button onClick=${() => rollBack(revision, live)}>Roll back to this</button>`}
        </li>`)}</ol>
        ${revisions.length > PAGE_SIZE && html`<p class="pages"><a href=${to('deployments', { after: shown.at(-1).revision })}>Older revisions</a></p>`}`;
    }}<//>`;
}

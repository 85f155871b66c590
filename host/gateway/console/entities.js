// Entities: a list of them, and the history of one.
import { ask, useData, watch } from './api.js';
import { Delete, DeleteMany, Erase, Erased, Restore } from './deletion.js';
import { difference } from './difference.js';
import { EventItem, NothingDeployed, Output, hasEntities } from './functions.js';
import { Choice, Copy, Decoded, Empty, Fault, Head, Lines, Loaded, Long, PAGE_SIZE, Pages, Select, Table, Time, act, bytes, count, linesOf, number, right, secondsOf, shortName, span, to } from './parts.js';
import { html, useEffect, useRef, useState } from './preact.js';

const STATES = [['', 'All'], ['HOT', 'In memory'], ['COLD', 'On disk'], ['CRASHED', 'Crashed'], ['DELETED', 'Deleted']];

// The state of an entity in a few words.
function Heat({ entity }) {
  if (entity.deleteTime) return html`deleted <${Time} at=${entity.deleteTime} />`;
  return html`<span class=${entity.hot ? 'heat is-hot' : 'heat'}>${entity.hot ? 'in memory' : 'on disk'}</span>`;
}

export const EntityLink = ({ journal, id }) => html`<a class="name" href=${journal === 'stead.schedules' ? to('schedules') : journal === 'stead.subscriptions' ? to('consumers') : to('entities', journal, id)}>${id}</a>`;

// A type may also be the journal of a service that is no longer live.
export function TypeChoice({ types, type, onChange }) {
  const names = types.map((service) => service.name);
  const other = type && !names.includes(type) ? [type] : [];
  return html`<${Select} label="Type" value=${type} options=${[['', 'Every type'], ...names, ...other]} onChange=${onChange} />`;
}

export function Entities({ query }) {
  const { type = '', prefix = '', state = '', after = '' } = query;
  const [typed, setTyped] = useState(prefix);
  const go = (change) => {
    location.hash = to('entities', { type, prefix, state, ...change });
  };
  useEffect(() => {
    if (typed === prefix) return undefined;
    const timer = setTimeout(() => go({ prefix: typed }), 250);
    return () => clearTimeout(timer);
  }, [typed]);
  const services = useData((signal) => ask('ListServices', {}, signal), []);
  const request = { entityType: type, idPrefix: prefix, temperature: state || 'ANY', pageSize: PAGE_SIZE, pageToken: after };
  const page = useData((signal) => ask('ListEntities', request, signal), [type, prefix, state, after], 5000);
  const types = (services.data?.services ?? []).filter(hasEntities);
  const isFiltered = type || prefix || state;
  const isReplicated = types.some(({ name, journal, kind }) => [name, journal].includes(type) && kind === 'replicated');
  return html`<${Head} title="Entities" />
    <div class="filters">
      <${TypeChoice} types=${types} type=${type} onChange=${(type) => go({ type })} />
      <input type="search" aria-label="Id begins with" placeholder="Id begins with" value=${typed} onInput=${(event) => setTyped(event.target.value)} />
      <${Choice} label="State" options=${STATES} value=${state} onChange=${(state) => go({ state })} />
      ${type && !state && !isReplicated && html`<${DeleteMany} type=${type} prefix=${prefix} isTyping=${typed !== prefix} after=${page.reload} />`}
    </div>
    ${page.data?.silentNodes?.length > 0 && html`<p class="is-fault">Not all nodes answer. The entities in their memory count as cold.</p>`}
    <${Loaded} ...${page}>${({ entities, nextPageToken }) => {
      if (!entities.length && !isFiltered && !after) {
        return types.length ? html`<${Empty} title="No entities yet"><p>The first command for an id begins its entity. <a href=${to('functions')}>Call a function</a></p><//>` : html`<${NothingDeployed} />`;
      }
      if (!entities.length && !nextPageToken) return html`<${Empty} title="No entity matches"><p><a href=${to('entities')}>Show all</a></p><//>`;
      return html`<${Table} label="Entities" columns=${['Id', 'Type', right('Events'), 'State', ...(state === 'DELETED' ? [''] : [right('Memory'), right('Last command')])]}>
          ${entities.map((entity) => html`<tr key=${`${entity.journal}/${entity.id}`}>
            <td><${EntityLink} ...${entity} /></td>
            <td title=${entity.service}>${entity.service ? shortName(entity.service) : `${entity.journal} (not live)`}</td>
            <td class="number">${number(entity.seq)}</td>
            <td><${Heat} entity=${entity} />${entity.crashTime && html` <span class="is-fault">crashed <${Time} at=${entity.crashTime} /></span>`}</td>
            ${entity.deleteTime
              ? html`<td class="actions">${entity.restorable && html`<${Restore} type=${entity.journal} id=${entity.id} after=${page.reload} />`}</td>`
              : html`<td class="number">${entity.hot && bytes(entity.memoryBytes)}</td>
                <td class="number quiet">${entity.hot && `${span(secondsOf(entity.idle))} ago`}</td>`}
          </tr>`)}
        <//>
        <${Pages} after=${after} next=${nextPageToken} address=${(after) => to('entities', { type, prefix, state, after })} />`;
    }}<//>`;
}

// States after events, as far as they were looked at. A state never changes once its event is stored.
function useStates(journal, id, at) {
  const known = useRef(new Map());
  const load = async (seq, signal) => {
    if (seq < 0) return undefined;
    const have = known.current.get(seq);
    if (have) return have;
    const state = await ask('GetState', { entityType: journal, id, at: seq }, signal);
    known.current.set(seq, state);
    return state;
  };
  return useData(async (signal) => {
    // While the slider moves, only the last position counts.
    if (!known.current.has(at)) await new Promise((resolve) => setTimeout(resolve, 60));
    signal.throwIfAborted();
    // A replicated entity has no state before its first event, and a trimmed one none before its oldest.
    const earlier = load(at - 1, signal).catch((error) => (['not_found', 'out_of_range'].includes(error.code) ? undefined : Promise.reject(error)));
    const [before, after] = await Promise.all([earlier, load(at, signal)]);
    return { at, before, after };
  }, [at]);
}

function State({ journal, id, at }) {
  const state = useStates(journal, id, at);
  const [isWhole, setWhole] = useState(false);
  return html`<section aria-label="State" aria-busy=${state.data?.at !== at}>
    <${Loaded} ...${state}>${({ at, before, after }) => {
      if (after.json === undefined) return html`<h2>State after event ${at}</h2><${Decoded} message=${after} />`;
      const old = before?.json === undefined ? [] : linesOf(before.json);
      const lines = isWhole ? linesOf(after.json).map((line) => [line, '']) : difference(old, linesOf(after.json));
      return html`<h2>State after event ${at} <small>${shortName(after.type)}</small>
          <label class="switch"><input type="checkbox" checked=${!isWhole} onChange=${() => setWhole(!isWhole)} /> changes</label></h2>
        <div class="boxed"><${Lines} lines=${lines} label=${`State after event ${at}`} /><${Copy} text=${JSON.stringify(after.json, null, 2)} what="state" /></div>`;
    }}<//>
  </section>`;
}

// One line that says what is in an event.
export function gist(json) {
  if (json === null || typeof json !== 'object') return JSON.stringify(json ?? null);
  const entries = Object.entries(json).filter(([, value]) => ![null, '', false].includes(value));
  if (entries.length === 1 && entries[0][1] !== null && typeof entries[0][1] === 'object') return gist(entries[0][1]);
  const parts = entries.map(([name, value]) => `${name} ${value !== null && typeof value === 'object' ? gist(value) : value}`);
  return parts.join(', ');
}

const Together = ({ id, changes: [, ...others], omittedChanges }) => html`<p>
  Atomic command <${Long} text=${id} shown=${32} what="its id" />${others.length > 0 && ' together with'}
  ${others.map((it, at) => html`${at ? ', ' : ' '}<a class="name" href=${to('entities', it.journal, it.id, { at: it.lastSeq })}>${it.journal}/${it.id}</a>`)}
  ${omittedChanges > 0 && ` and ${omittedChanges} more`}
</p>`;

// The events around one, newest first, as many as a page has.
function Journal({ journal, id, oldest, newest, at, onPick }) {
  const first = Math.max(oldest, 1);
  const from = Math.floor((Math.max(at, first) - first) / PAGE_SIZE) * PAGE_SIZE + first;
  const page = useData((signal) => ask('ListEvents', { entityType: journal, id, from, pageSize: PAGE_SIZE }, signal), [from, Math.min(newest, from + PAGE_SIZE)]);
  const list = useRef();
  useEffect(() => {
    list.current?.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' });
  }, [at, page.data]);
  return html`<section aria-label="Journal">
    <${Loaded} ...${page}>${({ events, atomicCommands }) => {
      const shown = events.filter((event) => Number(event.seq) < from + PAGE_SIZE).reverse();
      const picked = events.find((event) => Number(event.seq) === at);
      const command = atomicCommands.find((it) => it.id === picked?.atomicCommand);
      return html`
        <ol class="journal" ref=${list}>
          ${shown.map((event) => {
            const seq = Number(event.seq);
            return html`<li key=${seq}><button type="button" aria-current=${seq === at ? 'true' : undefined} onClick=${() => onPick(seq)}>
              <span class="seq">${seq}</span><b>${shortName(event.type)}</b><${Time} at=${event.time} />
              <span class="gist">${event.json === undefined ? event.note : gist(event.json)}</span>
            </button></li>`;
          })}
        </ol>
        ${(from > first || newest >= from + PAGE_SIZE) && html`<p class="pages">
          ${newest >= from + PAGE_SIZE && html`<button type="button" onClick=${() => onPick(Math.min(newest, from + 2 * PAGE_SIZE - 1))}>Newer</button>`}
          ${from > first && html`<button type="button" onClick=${() => onPick(from - 1)}>Older</button>`}
        </p>`}
        ${picked && html`<ol class="events picked"><${EventItem} event=${picked} /></ol>`}
        ${command && html`<${Together} ...${command} />`}`;
    }}<//>
  </section>`;
}

function Past({ entity, oldest, at, onPick }) {
  const newest = Number(entity.seq);
  const onKeyDown = (event) => {
    const step = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[event.key];
    if (!step || event.target.matches('input, textarea, select, pre') || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    onPick(Math.min(newest, Math.max(oldest, at + step)));
  };
  return html`<div class="past" onKeyDown=${onKeyDown}>
    <div class="slider">
      <button type="button" aria-label="Event before" disabled=${at <= oldest} onClick=${() => onPick(at - 1)}>‹</button>
      <input type="range" min=${oldest} max=${newest} value=${at} aria-label="Event" aria-valuetext=${`Event ${at} of ${newest}`}
        onInput=${(event) => onPick(Number(event.target.value))} />
      <button type="button" aria-label="Next event" disabled=${at >= newest} onClick=${() => onPick(at + 1)}>›</button>
      <output>${number(at)} <span class="quiet">of ${number(newest)}</span></output>
      <button type="button" disabled=${at === newest} onClick=${() => onPick(newest)}>Now</button>
    </div>
    <div class="halves">
      <${Journal} journal=${entity.journal} id=${entity.id} oldest=${oldest} newest=${newest} at=${at} onPick=${onPick} />
      <${State} journal=${entity.journal} id=${entity.id} at=${at} />
    </div>
  </div>`;
}

function Crashed({ crash }) {
  return html`<section class="crash" aria-label="Last crash">
    <h2>Crashed <${Time} at=${crash.time} /> <small>${crash.what}, ${crash.during}</small></h2>
    <div class="fault" role="alert"><pre>${crash.reason}</pre></div>
    ${crash.consecutive > 0 && html`<p>It could not be loaded ${count(crash.consecutive, 'time')}.${crash.retryTime && html` The host tries again <${Time} at=${crash.retryTime} />.`}</p>`}
    ${crash.backtrace && html`<details><summary>Backtrace</summary><div class="boxed"><pre class="json" tabindex="0">${crash.backtrace}</pre><${Copy} text=${crash.backtrace} what="backtrace" /></div></details>`}
  </section>`;
}

function Pending({ entity }) {
  return html`
    ${entity.effects.length > 0 && html`<section><h2>Calls on their way</h2>
      <${Table} label="Calls on their way" columns=${['Method', 'Since', right('Tries'), 'Next try', 'Last error']}>
        ${entity.effects.map((effect) => html`<tr key=${effect.id}>
          <td>${shortName(effect.service)}/${effect.method}</td><td><${Time} at=${effect.createTime} /></td><td class="number">${effect.tries}</td>
          <td>${effect.deadLetter ? html`<a href=${to('dead-letters')}>dead letter</a>` : html`<${Time} at=${effect.nextTryTime} />`}</td><td class="is-fault">${effect.error}</td>
        </tr>`)}
      <//></section>`}
    ${entity.timers.length > 0 && html`<section><h2>Timers</h2>
      <${Table} label="Timers" columns=${['Name', 'Due', 'Every', 'Method', 'Last error']}>
        ${entity.timers.map((timer) => html`<tr key=${timer.name}>
          <td>${timer.name}</td><td><${Time} at=${timer.dueTime} /></td><td>${timer.every ? span(secondsOf(timer.every)) : `${timer.cron} ${timer.zone}`}</td><td>${timer.method}</td><td class="is-fault">${timer.error}</td>
        </tr>`)}
      <//></section>`}`;
}

function Printed({ service, id }) {
  const output = useData(async (signal) => {
    const entries = [];
    await watch('output', { service, entityId: id, newest: 50 }, signal, (entry) => entries.push(entry));
    return entries;
  }, [], 5000);
  if (!output.data?.length) return null;
  return html`<section><h2>Printed <small>since the node started</small></h2><${Output} entries=${output.data} /></section>`;
}

// The journal of a replicated entity may be behind, or there may be none.
function Replica({ journal, id }) {
  const state = useData((signal) => ask('GetState', { entityType: journal, id }, signal), [], 2000);
  return html`<section><h2>State at this node</h2>
    <${Loaded} ...${state}>${(state) => html`<${Decoded} message=${state} label="State at this node" />`}<//>
  </section>`;
}

export function Entity({ parts: [type, id], query }) {
  const entity = useData((signal) => ask('GetEntity', { entityType: type, id }, signal), [], 2000);
  const services = useData((signal) => ask('ListServices', {}, signal), []);
  const kind = services.data?.services.find(({ name }) => name === entity.data?.service)?.kind;
  const newest = Number(entity.data?.seq ?? 0);
  const oldest = entity.data?.firstSeq > 1 ? Number(entity.data.firstSeq) : 0;
  const [report, setReport] = useState();
  // Without a choice, the page follows the entity.
  const at = query.at === undefined ? newest : Math.min(newest, Math.max(oldest, Number(query.at) || 0));
  const pick = (seq) => {
    // Not a step of its own for the browser's back button.
    history.replaceState(null, '', to('entities', type, id, seq === newest ? {} : { at: seq }));
    dispatchEvent(new HashChangeEvent('hashchange'));
  };
  const passivate = () => act(async () => {
    const { wasHot } = await ask('Passivate', { entityType: type, id });
    entity.reload();
    return wasHot ? `${id} is no longer in memory; its next command loads it again` : `${id} was not in memory`;
  });
  const head = html`<${Head} title=${id} copied="id" before=${html`<a href=${to('entities')}>Entities</a> / <a href=${to('entities', { type })}>${shortName(type)}</a>`} />`;
  const target = { type, id, after: entity.reload };
  const erase = html`<${Erase} ...${target} onErased=${setReport} />`;
  // Neither shows what the entity had before.
  if (report) return html`${head}<${Erased} report=${report} />`;
  if (entity.error?.code === 'not_found') {
    return html`${head}<${Fault} error=${entity.error} />
      <div class="facts"><a href=${to('entities', { type, prefix: id, state: 'DELETED' })}>Deleted entities</a>${erase}</div>`;
  }
  return html`${head}
    <${Loaded} ...${entity}>${(entity) => html`
      <div class="facts">
        <${Heat} entity=${entity} />
        ${entity.hot && html`<span>${bytes(entity.memoryBytes)}</span><span>last command ${span(secondsOf(entity.idle))} ago</span>`}
        ${entity.queued > 0 && html`<span>${count(entity.queued, 'command')} waiting</span>`}
        <span>${count(entity.seq, 'event')}</span>
        ${oldest > 0 && html`<span>kept from ${number(oldest)}</span>`}
        ${entity.expireTime && html`<span>expires <${Time} at=${entity.expireTime} /></span>`}
        ${Number(entity.snapshotSeq) > 0 && html`<span>snapshot after ${number(entity.snapshotSeq)}</span>`}
        <span>${entity.service ? html`<a href=${to('functions', entity.service, { entity: id })}>Call ${shortName(entity.service)}</a>` : `${entity.journal}, not live`}</span>
        ${kind === 'workflow' && html`<a href=${to('workflows', entity.journal, id)}>Steps</a>`}
        ${entity.hot && kind !== 'replicated' && html`<button type="button" onClick=${passivate}>Remove from memory</button>`}
        ${kind !== 'replicated' && html`<${Delete} ...${target} />`}
        ${erase}
      </div>
      ${entity.lastCrash && html`<${Crashed} crash=${entity.lastCrash} />`}
      ${kind === 'replicated' && html`<${Replica} journal=${entity.journal} id=${id} />`}
      ${newest > 0 && html`<${Past} entity=${entity} oldest=${oldest} at=${at} onPick=${pick} />`}
      <${Pending} entity=${entity} />
      ${entity.service && html`<${Printed} service=${entity.service} id=${id} />`}`}<//>`;
}

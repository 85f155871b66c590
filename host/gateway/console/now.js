// What the node does at the moment.
import { ask, useData } from './api.js';
import { Empty, Fault, Head, Table, Time, bytes, number, right, secondsOf, shortName, span, to } from './parts.js';
import { html, useState } from './preact.js';

// As often as the host takes a sample.
const EVERY_MS = 5000;

function read(sample) {
  const perSecond = (count) => count / secondsOf(sample.window);
  const seconds = (time) => (time ? secondsOf(time) : undefined);
  return {
    at: Date.parse(sample.time),
    calls: perSecond(sample.calls),
    refused: perSecond(sample.refused),
    failed: perSecond(sample.failed),
    commits: perSecond(sample.commits),
    median: seconds(sample.medianTime),
    slow: seconds(sample.p99Time),
    hotEntities: Number(sample.hotEntities),
    hotBytes: Number(sample.memoryBytes),
  };
}

const rate = (value) => (value < 10 && value > 0 ? value.toFixed(1) : number(Math.round(value)));

// Each line is a field of a sample. The first one is the plot's own, the others are compared with it.
const PLOTS = [
  { title: 'Calls a second', text: rate, lines: [['calls', 'all']] },
  { title: 'Time of a call', text: span, lines: [['median', 'median'], ['slow', '99 %']] },
  { title: 'Errors a second', text: rate, lines: [['failed', 'failed', 'is-fault'], ['refused', 'refused']] },
  { title: 'Commits a second', text: rate, lines: [['commits', 'all']] },
  { title: 'Entities in memory', text: number, lines: [['hotEntities', 'all']] },
  { title: 'Memory of entities', text: bytes, base: 2, lines: [['hotBytes', 'all']] },
];

// A round number, so that the scale does not change with every sample.
function ceiling(value, base = 10) {
  if (value <= 0) return 1;
  const power = base ** Math.floor(Math.log(value) / Math.log(base));
  return ([1, 2, 5].find((step) => step * power >= value) ?? base) * power;
}

function path(samples, field, end, width, top) {
  let before;
  return samples.filter((sample) => sample[field] !== undefined).map((sample) => {
    const isConnected = before && sample.at - before < 3 * EVERY_MS;
    before = sample.at;
    const x = 100 * (1 - (end - sample.at) / width);
    return `${isConnected ? 'L' : 'M'}${x.toFixed(2)} ${(100 - (100 * sample[field]) / top).toFixed(2)}`;
  }).join('');
}

function Plot({ plot: { title, text, lines, base }, samples, end, width, pointed, onPoint }) {
  const values = samples.flatMap((sample) => lines.map(([field]) => sample[field] ?? 0));
  const top = ceiling(Math.max(0, ...values), base);
  const shown = pointed ?? samples.at(-1);
  const told = (field) => (shown?.[field] === undefined ? '–' : text(shown[field]));
  const onMove = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    const at = end - width * (1 - (event.clientX - box.left) / box.width);
    const nearest = samples.reduce((best, sample) => (Math.abs(sample.at - at) < Math.abs(best.at - at) ? sample : best), samples[0]);
    onPoint(nearest);
  };
  const x = shown && 100 * (1 - (end - shown.at) / width);
  return html`<figure class="plot">
    <figcaption><h2>${title}</h2>
      <p>${lines.map(([field, meaning, style = ''], index) => html`<span class=${`line-${index} ${shown?.[field] > 0 ? style : ''}`}>
        <b>${told(field)}</b>${lines.length > 1 && html` <small>${meaning}</small>`}</span>`)}</p>
    </figcaption>
    <div class="area">
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label=${`${title}: ${lines.map(([field, meaning]) => `${meaning} ${told(field)}`).join(', ')}`}
        onPointerMove=${onMove} onPointerLeave=${() => onPoint(undefined)}>
        <path class="grid" d="M0 0H100M0 50H100M0 100H100" />
        ${lines.map(([field, , style = ''], index) => html`<path class=${`line-${index} ${style}`} d=${path(samples, field, end, width, top)} />`).reverse()}
        ${pointed && html`<path class="pointer" d=${`M${x} 0V100`} />`}
      </svg>
      <span class="top">${text(top)}</span>
    </div>
  </figure>`;
}

function Methods({ services, seconds }) {
  const all = services.flatMap(({ service, methods }) => methods.map((method) => ({ service, ...method })));
  if (!all.length) return html`<${Empty} title="Nothing is called at the moment"><p><a href=${to('functions')}>Call a function</a></p><//>`;
  return html`<section><h2>Methods <small>a second, over the last minute</small></h2>
    <${Table} label="Methods" columns=${['Method', right('Calls'), right('Refused'), right('Failed')]}>
      ${all.sort((a, b) => b.calls - a.calls).slice(0, 20).map(({ service, method, calls, refused, failed }) => html`<tr key=${`${service}/${method}`}>
        <td><a href=${to('functions', service, method)}>${shortName(service)}/${method}</a></td>
        <td class="number">${rate(calls / seconds)}</td><td class="number">${refused > 0 && rate(refused / seconds)}</td>
        <td class="number is-fault">${failed > 0 && rate(failed / seconds)}</td>
      </tr>`)}
    <//></section>`;
}

function Heaviest({ entities, seconds }) {
  return entities.length > 0 && html`<section><h2>Heaviest entities <small>a second, over the last minute</small></h2>
    <${Table} label="Heaviest entities" columns=${['Entity', right('Calls'), right('Time'), right('Written'), right('Memory')]}>
      ${entities.map((entity) => html`<tr key=${`${entity.journal}/${entity.id}`}>
        <td><a href=${to('entities', entity.service || entity.journal, entity.id)}>${entity.journal}/${entity.id}</a></td>
        <td class="number">${rate(entity.calls / seconds)}</td><td class="number">${span(secondsOf(entity.functionTime) / seconds)}</td>
        <td class="number">${bytes(entity.writtenBytes / seconds)}</td><td class="number">${bytes(Number(entity.memoryBytes))}</td>
      </tr>`)}
    <//></section>`;
}

export function Now() {
  const [pointed, setPointed] = useState();
  const node = useData((signal) => ask('GetNode', {}, signal), [], 10_000);
  const load = useData(async (signal) => (await ask('GetLoad', {}, signal)).samples.map(read), [], EVERY_MS);
  const { data: usage } = useData((signal) => ask('GetUsage', { entities: 10 }, signal), [], 5_000);
  const samples = load.data ?? [];
  const end = samples.at(-1)?.at ?? Date.now();
  // After a start the plots have a minute, and grow.
  const minutes = Math.max(1, Math.ceil((end - (samples[0]?.at ?? end)) / 60_000));
  const seconds = usage && Math.max(secondsOf(usage.window), 1);
  return html`<${Head} title="Now">
      <p class="quiet">${pointed ? html`At <${Time} at=${pointed.at} />` : `The last ${minutes > 1 ? `${minutes} minutes` : 'minute'} of this node`}${node.data && html` · started <${Time} at=${node.data.startTime} />`}</p>
    <//>
    ${load.error && html`<${Fault} error=${load.error} />`}
    <div class="plots">${PLOTS.map((plot) => html`<${Plot} key=${plot.title} plot=${plot} samples=${samples} end=${end} width=${minutes * 60_000}
      pointed=${pointed} onPoint=${setPointed} />`)}</div>
    ${usage?.nodes > 1 && html`<p class="quiet">The tables add up ${usage.nodes} nodes.</p>`}
    ${usage && html`<${Methods} services=${usage.services} seconds=${seconds} /><${Heaviest} entities=${usage.entities} seconds=${seconds} />`}`;
}

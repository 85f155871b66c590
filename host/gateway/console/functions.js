// The deployed functions.
import { ask, useData } from './api.js';
import { Command, Decoded, Empty, Fault, Head, Loaded, Name, Time, shortName, to } from './parts.js';
import { html, useState } from './preact.js';

export const KINDS = {
  'event-sourced': 'Event-sourced entities',
  value: 'Value entities',
  replicated: 'Replicated entities',
  workflow: 'Workflows',
  action: 'Actions',
  view: 'Views',
};

export const hasEntities = (service) => ['event-sourced', 'value', 'replicated', 'workflow'].includes(service.kind);

export const NothingDeployed = () => html`<${Empty} title="Nothing is deployed yet">
  <p>Upload a component, and its functions are here:</p>
  <${Command} text="stead deploy cart.wasm" />
  <p><code>stead new cart</code> begins a project.</p>
<//>`;

function ServiceRow({ service }) {
  const crash = service.lastCrash;
  const route = ({ internal, http: [route] }) => (internal ? 'for functions only' : route ? `${route.method} ${route.path}` : '');
  return html`<li class="service">
    <div>
      <h3><${Name} of=${service.name} /></h3>
      <p class="quiet">${service.moduleName}${hasEntities(service) && html` · <a href=${to('entities', { type: service.name })}>entities</a>`}</p>
      ${crash && html`<p class="is-fault">Crashed <${Time} at=${crash.time} />, ${crash.during}: ${crash.reason.split('\n')[0]}</p>`}
    </div>
    <ul class="methods">${service.methods.map((method) => html`<li>
      <a href=${to('functions', service.name, method.name)}>${method.name}</a>
      <span class="quiet">${service.httpPrefix || route(method)}</span>
    </li>`)}</ul>
  </li>`;
}

export function Functions({ node }) {
  const services = useData((signal) => ask('ListServices', {}, signal), [], 10_000);
  const [typed, setTyped] = useState('');
  const wanted = typed.trim().toLowerCase();
  const matches = (service) =>
    [service.name, service.moduleName, ...service.methods.map((method) => method.name)].some((name) => name.toLowerCase().includes(wanted));
  return html`<${Head} title="Functions">
      ${node?.openapiUrl && html`<p class="quiet"><a href=${reachable(node.openapiUrl) + "?host"}>OpenAPI</a></p>`}
    <//>
    <${Loaded} ...${services}>${({ services, brokenModules }) => {
      if (!services.length && !brokenModules.length) return html`<${NothingDeployed} />`;
      const found = services.filter(matches);
      return html`
        ${brokenModules.map((module) => html`<${Fault} error=${{ message: `${module.name || module.digest.slice(0, 12)} cannot be served: ${module.reason}` }} />`)}
        <div class="filters"><input type="search" aria-label="Filter functions" placeholder="Filter" value=${typed} onInput=${(event) => setTyped(event.target.value)} /></div>
        ${Object.entries(KINDS).map(([kind, title]) => {
          const ofKind = found.filter((service) => service.kind === kind);
          return ofKind.length > 0 && html`<section>
            <h2>${title}</h2>
            <ul class="services">${ofKind.map((service) => html`<${ServiceRow} key=${service.name} service=${service} />`)}</ul>
          </section>`;
        })}
        ${!found.length && html`<p class="quiet">No function is called like that.</p>`}`;
    }}<//>`;
}

// For people on other machines than the host's.
export function reachable(url) {
  const { hostname } = location;
  const isLocal = ['localhost', '127.0.0.1', '[::1]'].includes(hostname);
  return isLocal ? url : url.replace(/\/\/(127\.0\.0\.1|\[::1\])/, `//${hostname}`);
}

export const EventItem = ({ event }) => html`<li>
  <p class="event"><span class="seq">${event.seq}</span> <${Name} of=${event.type} /> <${Time} at=${event.time} /></p>
  <${Decoded} message=${event} label=${`Event ${event.seq}`} />
</li>`;

export const Output = ({ entries, isOfAll }) => html`<ol class="output" tabindex="0" aria-label="Output">${entries.map((entry) => html`<li class=${entry.crash ? 'is-fault' : ''}>
  <p class="quiet"><${Time} at=${entry.time} /> ${isOfAll && html`<a href=${entry.entityId ? to('entities', entry.service, entry.entityId) : to('functions', entry.service)}>${shortName(entry.service)}${entry.entityId && `/${entry.entityId}`}</a>`} ${entry.during}${entry.crash && `, ${entry.crash}`}</p>
  <pre>${entry.notice || entry.text}</pre>
</li>`)}</ol>`;

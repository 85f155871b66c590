// The deployed functions, and a form that calls each method.
import { ask, callFunction, useData, watch } from './api.js';
import { Command, Comment, Decoded, Empty, Fault, Head, Loaded, Name, Time, bytes, secondsOf, shortName, span, to } from './parts.js';
import { html, useState } from './preact.js';
import { Message } from './request_form.js';
import { Replies, useStreamedCall } from './streamed_call.js';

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
      <span class="quiet">${route(method)}</span>
    </li>`)}</ul>
  </li>`;
}

export function Functions() {
  const services = useData((signal) => ask('ListServices', {}, signal), [], 10_000);
  const node = useData((signal) => ask('GetNode', {}, signal), []);
  const [typed, setTyped] = useState('');
  const wanted = typed.trim().toLowerCase();
  const matches = (service) =>
    [service.name, service.moduleName, ...service.methods.map((method) => method.name)].some((name) => name.toLowerCase().includes(wanted));
  return html`<${Head} title="Functions">
      ${node.data?.openapiUrl && html`<p class="quiet"><a href=${reachable(node.data.openapiUrl)}>OpenAPI</a></p>`}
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

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

// The variables of a path are named as in the .proto, the request's fields as in JSON.
const jsonName = (name) => name.replace(/_+(.)/g, (_, letter) => letter.toUpperCase());

// The method's own HTTP route, if the request fits into it. Every method can also be posted to by its name.
function httpCall(service, method, request) {
  const byName = { verb: 'POST', path: `/${service.name}/${method.name}`, body: request };
  const binding = method.http[0];
  if (!binding || !['', '*'].includes(binding.body)) return byName;
  const rest = { ...request };
  let fits = true;
  const path = binding.path.replace(/\{([^}]*)\}/g, (_, variable) => {
    const value = rest[jsonName(variable)];
    delete rest[jsonName(variable)];
    fits &&= /^\w+$/.test(variable) && ['string', 'number'].includes(typeof value) && value !== '';
    return encodeURIComponent(value);
  });
  if (!fits) return byName;
  if (binding.body === '*') return { verb: binding.method, path, body: rest };
  if (Object.values(rest).some((value) => typeof value === 'object')) return byName;
  const query = new URLSearchParams(rest).toString();
  return { verb: binding.method, path: query ? `${path}?${query}` : path };
}

export function commands(service, method, request, servicesUrl) {
  const { verb, path, body } = httpCall(service, method, request);
  const url = `${servicesUrl}${path}`;
  const lines = [`curl ${/[?&']/.test(url) ? quoted(url) : url}`];
  if (verb !== (body ? 'POST' : 'GET')) lines[0] = `curl -X ${verb} ${lines[0].slice(5)}`;
  if (method.serverStreams) lines[0] = `curl -N ${lines[0].slice(5)}`;
  if (body) lines.push(`-H 'content-type: application/json'`, `-d ${quoted(JSON.stringify(body))}`);
  return {
    curl: lines.join(' \\\n  '),
    stead: `stead call ${service.name}/${method.name} ${quoted(JSON.stringify(request))}`,
  };
}

// curl cannot stream a request.
const streamingCommand = (name, messages) => ({ stead: `printf '%s\\n' ${messages.map(quoted).join(' \\\n  ')} |\n  stead call ${name} -` });

// For people on other machines than the host's.
function reachable(url) {
  const { hostname } = location;
  const isLocal = ['localhost', '127.0.0.1', '[::1]'].includes(hostname);
  return isLocal ? url : url.replace(/\/\/(127\.0\.0\.1|\[::1\])/, `//${hostname}`);
}

export const EventItem = ({ event }) => html`<li>
  <p class="event"><span class="seq">${event.seq}</span> <${Name} of=${event.type} /> <${Time} at=${event.time} /></p>
  <${Decoded} message=${event} label=${`Event ${event.seq}`} />
</li>`;

function Answer({ answer: { reply, journal, entityId, events, took } }) {
  return html`<section class="answer" aria-label="Answer">
    <h2>Answer <small>${shortName(reply.type)}, ${span(took)}</small></h2>
    <${Decoded} message=${reply} label="Answer" />
    ${entityId && html`<h2>${events.length ? 'Stored' : 'Stored nothing'} <small><a href=${to('entities', journal, entityId)}>${journal}/${entityId}</a></small></h2>
      <ol class="events">${events.map((event) => html`<${EventItem} event=${event} />`)}</ol>`}
  </section>`;
}

// What the function printed during one call, or how it crashed.
function Printed({ service, requestId }) {
  const output = useData(async (signal) => {
    const entries = [];
    await watch('output', { service, newest: 100 }, signal, (entry) => entries.push(entry));
    return entries.filter((entry) => entry.requestId === requestId);
  }, [requestId]);
  return output.data?.length > 0 && html`<section><h2>Printed</h2><${Output} entries=${output.data} /></section>`;
}

export const Output = ({ entries, isOfAll }) => html`<ol class="output" tabindex="0" aria-label="Output">${entries.map((entry) => html`<li class=${entry.crash ? 'is-fault' : ''}>
  <p class="quiet"><${Time} at=${entry.time} /> ${isOfAll && html`<a href=${entry.entityId ? to('entities', entry.service, entry.entityId) : to('functions', entry.service)}>${shortName(entry.service)}${entry.entityId && `/${entry.entityId}`}</a>`} ${entry.during}${entry.crash && `, ${entry.crash}`}</p>
  <pre>${entry.notice || entry.text}</pre>
</li>`)}</ol>`;

const remembered = (name) => `stead-request ${name}`;

function recalled(name, key) {
  try {
    return { ...JSON.parse(sessionStorage.getItem(remembered(name)) ?? '{}'), ...key };
  } catch {
    return { ...key };
  }
}

function CallForm({ service, method, types, servicesUrl, entity }) {
  const name = `${service.name}/${method.name}`;
  const keys = types.messages.get(method.inputType).filter((field) => field.entityKey);
  // The page only fills the form in: a link cannot call a function.
  const [request, setRequest] = useState(() => recalled(name, entity && keys.length === 1 ? { [keys[0].name]: entity } : {}));
  const [text, setText] = useState();
  const [token, setToken] = useState('');
  const [{ answer, error, isBusy }, setState] = useState({});
  // The messages of a streamed request before the one in the form.
  const [before, setBefore] = useState([]);
  const streamed = useStreamedCall();
  const streams = method.clientStreams || method.serverStreams;
  const isText = text !== undefined;
  const requestsJson = [...before, text?.replaceAll(/\n\s*/g, '') ?? JSON.stringify(request)];

  const edit = (event) => {
    setText(event.target.value);
    try {
      setRequest(JSON.parse(event.target.value || '{}'));
    } catch {
      // The host says what is wrong with it.
    }
  };
  const onSubmit = async (event) => {
    event?.preventDefault();
    sessionStorage.setItem(remembered(name), JSON.stringify(request));
    if (streams) {
      streamed.start({ service: service.name, method: method.name, requestsJson, token });
      return;
    }
    setState({ answer, error, isBusy: true });
    const begin = performance.now();
    try {
      const answer = await callFunction({ service: service.name, method: method.name, requestJson: text ?? JSON.stringify(request), token });
      setState({ answer: { ...answer, took: (performance.now() - begin) / 1000 } });
    } catch (error) {
      setState({ error });
    }
  };
  const onKeyDown = (event) => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) onSubmit(event);
  };
  const { curl, stead } = method.clientStreams ? streamingCommand(name, requestsJson) : commands(service, method, request, servicesUrl);
  const { requestId } = answer ?? error ?? streamed.call ?? {};
  return html`<div class="halves">
    <form onSubmit=${onSubmit} onKeyDown=${onKeyDown} aria-label=${`Call ${method.name}`}>
      <h2>Request <small>${shortName(method.inputType)}</small>
        <button type="button" class="plain" onClick=${() => setText(isText ? undefined : JSON.stringify(request, null, 2))}>${isText ? 'As a form' : 'As JSON'}</button>
      </h2>
      ${before.length > 0 && html`<ol class="items" aria-label="Messages before this one">${before.map((json, at) => html`<li><code>${json}</code>
        <button type="button" class="plain" aria-label=${`Remove message ${at + 1}`} onClick=${() => setBefore(before.toSpliced(at, 1))}>×</button></li>`)}</ol>`}
      ${isText
        ? html`<textarea class="code" aria-label="Request as JSON" rows=${Math.max(6, text.split('\n').length + 1)} spellcheck=${false} value=${text} onInput=${edit}></textarea>`
        : html`<${Message} id="request" type=${method.inputType} value=${request} onChange=${setRequest} types=${types} />`}
      <details><summary>With the token of a caller</summary>
        <div class="row"><label for="caller">token<small>JWT</small></label><input id="caller" type="password" autocomplete="off" value=${token} onInput=${(event) => setToken(event.target.value)} /></div>
        <p class="quiet">For methods that want a token from their callers.</p>
      </details>
      <div class="buttons">
        <button class="main" disabled=${isBusy}>Call ${method.name}${before.length > 0 && ` with ${requestsJson.length} messages`}</button>
        ${method.clientStreams && html`<button type="button" onClick=${() => setBefore(requestsJson)}>Another message</button>`}
        ${streamed.call?.state === 'open' && html`<button type="button" onClick=${streamed.stop}>Stop</button>`}
        <span class="quiet">Ctrl + Enter</span>
      </div>
      <h2>The same in a terminal</h2>
      <${Command} text=${stead} />
      ${curl && html`<${Command} text=${curl} />`}
    </form>
    <div class="result" aria-live=${streams ? 'off' : 'polite'} aria-busy=${isBusy}>
      ${error && html`<h2>Error</h2><${Fault} error=${error} />`}
      ${answer && html`<${Answer} answer=${answer} />`}
      ${streamed.call && html`<${Replies} call=${streamed.call} />`}
      ${requestId && html`<${Printed} service=${service.name} requestId=${requestId} />`}
      ${!answer && !error && !streamed.call && html`<p class="quiet">${streams ? 'The replies come here, the newest first.' : 'The answer comes here, with the events that the call stores.'}</p>`}
    </div>
  </div>`;
}

// `#/functions/SERVICE` leads to its first method.
export function Method({ parts: [serviceName, methodName], query }) {
  const found = useData(async (signal) => {
    const [{ services }, types, node] = await Promise.all([
      ask('ListServices', {}, signal),
      ask('ListMessages', { service: serviceName }, signal),
      ask('GetNode', {}, signal),
    ]);
    return {
      service: services.find((service) => service.name === serviceName),
      types: {
        ...types,
        messages: new Map(types.messages.map((message) => [message.name, message.fields])),
        enums: new Map(types.enums.map((type) => [type.name, type.values])),
      },
      servicesUrl: reachable(node.servicesUrl),
    };
  }, []);
  const trail = html`<a href=${to('functions')}>Functions</a>`;
  return html`<${Loaded} ...${found}>${({ service, types, servicesUrl }) => {
    const method = service.methods.find((method) => method.name === methodName) ?? service.methods[0];
    const comment = types.methodComments[method.name];
    return html`<${Head} title=${method.name} before=${html`${trail} / <${Name} of=${service.name} />`}>
        <p class="quiet">${KINDS[service.kind]} · ${service.moduleName} · at most ${span(secondsOf(service.deadline))} and ${bytes(service.memoryBytesMax)}
          ${hasEntities(service) && html` · <a href=${to('entities', { type: service.name })}>Entities</a>`}</p>
        ${types.comment && html`<p class="quiet"><${Comment} text=${types.comment} /></p>`}
        <nav class="tabs" aria-label="Methods">${service.methods.map((other) => html`<a href=${to('functions', service.name, other.name, { entity: query.entity })}
          aria-current=${other === method ? 'page' : undefined}>${other.name}</a>`)}</nav>
      <//>
      ${comment && html`<p><${Comment} text=${comment} /></p>`}
      ${method.internal
        ? html`<${Empty} title="Only functions can call this method"><p>It is marked <code>(stead.internal)</code>.</p><//>`
        : html`<${CallForm} service=${service} method=${method} types=${types} servicesUrl=${servicesUrl} entity=${query.entity} />`}`;
  }}<//>`;
}

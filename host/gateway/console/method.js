// A form that calls a method.
import { ask, callFunction, useData, watch } from './api.js';
import { EventItem, KINDS, Output, hasEntities, reachable } from './functions.js';
import { Command, Comment, Decoded, Empty, Fault, Head, Loaded, Name, bytes, count, secondsOf, shortName, span, to } from './parts.js';
import { html, useState } from './preact.js';
import { Message } from './request_form.js';
import { Replies, useStreamedCall } from './streamed_call.js';

const USUAL_URL = /^http:\/\/(127\.0\.0\.1|localhost):7832$/;
const RAW_TYPES = ['google.api.HttpBody', 'stead.stream.v1.Stream'];

// One argument for a shell.
const word = (text) => (/^[\w%+,./:@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

// JSON as one argument, without characters that drive a terminal or turn the direction of text.
const jsonWord = (json) => word(json.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, (control) =>
  ('\t\r\n'.includes(control) ? ' ' : `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`)));

// The variables of a path are named as in the .proto, the request's fields as in JSON.
const jsonName = (name) => name.replace(/_+(.)/g, (_, letter) => letter.toUpperCase());

function matches(template, path) {
  const segments = template.replace(/\{[^}=]*(?:=([^}]*))?\}/g, (_, pattern) => pattern ?? '*');
  const source = segments.replace(/\*\*|[^\w/]/g, (sign) => ({ '**': '.*', '*': '[^/]+' })[sign] ?? `\\${sign}`);
  return new RegExp(`^${source}$`).test(path);
}

// The method's own HTTP route, if the request fits into it. Every method can also be posted to by its name.
function httpCall(service, method, request, services) {
  const byName = { verb: 'POST', path: `/${service.name}/${method.name}`, body: request };
  const binding = method.http[0];
  if (!binding || !['', '*'].includes(binding.body) || !/^(GET|POST|PUT|PATCH|DELETE)$/.test(binding.method)) return byName;
  if (RAW_TYPES.includes(method.inputType) || RAW_TYPES.includes(method.outputType) || request?.constructor !== Object) return byName;
  const rest = { ...request };
  let fits = true;
  const path = binding.path.replace(/\{([^}]*)\}/g, (_, variable) => {
    const value = rest[jsonName(variable)];
    delete rest[jsonName(variable)];
    fits &&= /^\w+$/.test(variable) && ['string', 'number'].includes(typeof value) && value !== '' && String(value).isWellFormed();
    return fits ? encodeURIComponent(value) : '';
  });
  // curl removes the segments `.` and `..`, and has a meaning of its own for other signs.
  if (!fits || /\/\.\.?(\/|$)|[^\w%!'()*~./:-]/.test(path)) return byName;
  // The id `new` in `/carts/{id}` would call `/carts/new`.
  const routes = services.flatMap(({ methods = [] }) => methods.flatMap(({ http }) => http));
  if (routes.some((other) => other.path !== binding.path && [binding.method, '*'].includes(other.method) && matches(other.path, path))) return byName;
  if (binding.body === '*') return { verb: binding.method, path, body: rest };
  if (Object.values(rest).some((value) => typeof value === 'object')) return byName;
  const query = new URLSearchParams(rest).toString();
  return { verb: binding.method, path: query ? `${path}?${query}` : path };
}

const steadCall = (name, servicesUrl) => `stead call ${USUAL_URL.test(servicesUrl) ? '' : `--url ${word(servicesUrl)} `}${name}`;

// `services` are all that are deployed.
export function commands(service, method, request, servicesUrl, services = [service]) {
  const { verb, path, body } = httpCall(service, method, request, services);
  const hasBody = body !== undefined;
  const options = `${method.serverStreams ? '-N ' : ''}${verb === (hasBody ? 'POST' : 'GET') ? '' : `-X ${verb} `}`;
  const lines = [`curl ${options}${word(`${servicesUrl}${path}`)}`];
  if (hasBody) lines.push(`-H 'content-type: application/json'`, `-d ${jsonWord(JSON.stringify(body))}`);
  return {
    curl: lines.join(' \\\n  '),
    stead: `${steadCall(`${service.name}/${method.name}`, servicesUrl)} ${jsonWord(JSON.stringify(request))}`,
  };
}

// curl cannot stream a request.
const streamingCommand = (name, messages, servicesUrl) =>
  ({ stead: `printf '%s\\n' ${messages.map(jsonWord).join(' \\\n  ')} |\n  ${steadCall(name, servicesUrl)} -` });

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

const remembered = (name) => `stead-request ${name}`;

function recalled(name, key) {
  try {
    return { ...JSON.parse(sessionStorage.getItem(remembered(name)) ?? '{}'), ...key };
  } catch {
    return { ...key };
  }
}

function CallForm({ service, services, method, types, servicesUrl, entity }) {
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
  const { curl, stead } = method.clientStreams ? streamingCommand(name, requestsJson, servicesUrl) : commands(service, method, request, servicesUrl, services);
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
      ${method.consumes
        ? html`<p class="quiet">The host calls this method with the events of a journal. It is not meant for clients.</p>`
        : html`<h2>The same in a terminal</h2>
          <${Command} text=${stead} />
          ${curl && html`<${Command} text=${curl} />`}`}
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

function lifetime({ kind, expireAfter, purgeAfter, keepEvents, keepFor }) {
  const long = (duration) => span(secondsOf(duration));
  return [
    expireAfter && `deleted ${long(expireAfter)} after its ${kind === 'workflow' ? 'end' : 'last write'}`,
    purgeAfter && `purged ${long(purgeAfter)} after deletion`,
    Number(keepEvents) && `keeps ${count(keepEvents, 'event')}`,
    keepFor && `keeps events for ${long(keepFor)}`,
  ].filter(Boolean).map((setting) => ` · ${setting}`);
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
      services,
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
  return html`<${Loaded} ...${found}>${({ service, services, types, servicesUrl }) => {
    const method = service.methods.find((method) => method.name === methodName) ?? service.methods[0];
    const comment = types.methodComments[method.name];
    return html`<${Head} title=${method.name} before=${html`${trail} / <${Name} of=${service.name} />`}>
        <p class="quiet">${KINDS[service.kind]} · ${service.moduleName} · at most ${span(secondsOf(service.deadline))} and ${bytes(service.memoryBytesMax)}${lifetime(service)}
          ${hasEntities(service) && html` · <a href=${to('entities', { type: service.name })}>Entities</a>`}</p>
        ${types.comment && html`<p class="quiet"><${Comment} text=${types.comment} /></p>`}
        <nav class="tabs" aria-label="Methods">${service.methods.map((other) => html`<a href=${to('functions', service.name, other.name, { entity: query.entity })}
          aria-current=${other === method ? 'page' : undefined}>${other.name}</a>`)}</nav>
      <//>
      ${comment && html`<p><${Comment} text=${comment} /></p>`}
      ${service.httpPrefix ? html`<p>It handles HTTP requests under <code>${service.httpPrefix}</code>.</p>` : method.internal
        ? html`<${Empty} title="Only functions can call this method"><p>It is marked <code>(stead.internal)</code>.</p><//>`
        : html`<${CallForm} service=${service} services=${services} method=${method} types=${types} servicesUrl=${servicesUrl} entity=${query.entity} />`}`;
  }}<//>`;
}

// Finds the page for the address, and shows it beside the menu.
import { access, ask, hasToken, setToken, useData } from './api.js';
import { Cluster } from './cluster.js';
import { Consumers } from './consumers.js';
import { DeadLetters } from './dead_letters.js';
import { Deployments } from './deployments.js';
import { Entities, Entity } from './entities.js';
import { Functions, Method } from './functions.js';
import { Live, Logs } from './live.js';
import { Now } from './now.js';
import { Fault, Shell, to } from './parts.js';
import { html, render, useEffect, useReducer, useRef, useState } from './preact.js';
import { ViewRows } from './view_rows.js';
import { Workflow, Workflows } from './workflows.js';

const MENU = [
  [['functions', 'Functions', Functions, Method], ['entities', 'Entities', Entities, Entity], ['workflows', 'Workflows', Workflows, Workflow]],
  [['now', 'Now', Now], ['live', 'Live', Live], ['logs', 'Logs', Logs]],
  [['deployments', 'Deployments', Deployments], ['consumers', 'Consumers', Consumers, ViewRows], ['dead-letters', 'Dead letters', DeadLetters], ['cluster', 'Cluster', Cluster]],
];

function address() {
  const [path, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  const parts = path.split('/').map((part) => {
    try {
      return decodeURIComponent(part);
    } catch {
      return part;
    }
  });
  return { parts, query: Object.fromEntries(new URLSearchParams(query)), path };
}

function Login() {
  const [typed, setTyped] = useState('');
  const onSubmit = (event) => {
    event.preventDefault();
    if (typed) setToken(typed);
  };
  return html`<main class="login">
    <form onSubmit=${onSubmit}>
      <h1>Stead</h1>
      <label for="token">Admin token</label>
      <input id="token" type="password" autocomplete="current-password" autofocus value=${typed}
        onInput=${(event) => setTyped(event.target.value)} />
      ${access.told && html`<${Fault} error=${{ message: access.told }} />`}
      <button class="main">Open the console</button>
      <p class="quiet">The host was started with it, in <code>STEAD_ADMIN_TOKEN</code>. This tab keeps it until it is closed.</p>
    </form>
  </main>`;
}

function Menu({ page }) {
  const { data: node } = useData((signal) => ask('GetNode', {}, signal), [], 10_000);
  return html`<nav aria-label="Pages">
    <a class="brand" href="#/">Stead</a>
    ${MENU.map((group) => html`<ul>${group.map(([name, title]) => html`<li>
      <a href=${to(name)} aria-current=${name === page ? 'page' : undefined}>${title}</a>
    </li>`)}</ul>`)}
    <div class="node">
      ${node && html`<p>Revision ${node.revision}</p><p>Stead ${node.version}</p>`}
      ${hasToken() && html`<button type="button" class="plain" onClick=${() => setToken('')}>Forget the token</button>`}
    </div>
  </nav>
  ${node?.journalStopped && html`<div class="stopped" role="alert">The journal has stopped: ${node.journalStopped}</div>`}`;
}

function App() {
  const [, update] = useReducer((round) => round + 1, 0);
  const main = useRef();
  const { parts, query, path } = address();
  useEffect(() => {
    access.onChange = update;
    addEventListener('hashchange', update);
  }, []);
  const entries = MENU.flat();
  const [page, , Page, Detail] = entries.find(([name]) => name === parts[0]) ?? entries[0];
  const Shown = parts.length > 1 && Detail ? Detail : Page;
  useEffect(() => scrollTo(0, 0), [path]);
  if (access.isClosed) return html`<${Login} />`;
  const skip = (event) => {
    event.preventDefault();
    main.current.focus();
  };
  return html`
    <a class="skip" href="#main" onClick=${skip}>Skip the menu</a>
    <${Menu} page=${page} />
    <main id="main" tabindex="-1" ref=${main}><${Shown} key=${path} parts=${parts.slice(1)} query=${query} /></main>
    <${Shell} />`;
}

render(html`<${App} />`, document.body);

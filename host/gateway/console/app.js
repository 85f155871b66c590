// Finds the page for the address, and shows it beside the menu.
import { access, ask, hasToken, prefetch, setToken, useData } from './api.js';
import { Functions } from './functions.js';
import { Fault, Loaded, Shell, to } from './parts.js';
import { html, render, useEffect, useLayoutEffect, useReducer, useRef, useState } from './preact.js';

// A page whose script is loaded when it is opened first, so that the first view does not wait for it.
function lazy(file, name) {
  let script;
  return (props) => {
    const { error } = useData(async () => {
      script ??= await import(`./${file}.js`);
    }, []);
    const fault = error && { message: 'The host did not send this page. If it runs, reload the console.' };
    return html`<${Loaded} data=${script} error=${fault}>${() => html`<${script[name]} ...${props} />`}<//>`;
  };
}

const MENU = [
  [
    ['functions', 'Functions', Functions, lazy('method', 'Method')],
    ['entities', 'Entities', lazy('entities', 'Entities'), lazy('entities', 'Entity')],
    ['workflows', 'Workflows', lazy('workflows', 'Workflows'), lazy('workflows', 'Workflow')],
    ['sql', 'SQL', lazy('sql', 'Sql')],
  ],
  [['now', 'Now', lazy('now', 'Now')], ['live', 'Live', lazy('live', 'Live')], ['logs', 'Logs', lazy('live', 'Logs')]],
  [
    ['deployments', 'Deployments', lazy('deployments', 'Deployments')],
    ['consumers', 'Consumers', lazy('consumers', 'Consumers'), lazy('view_rows', 'ViewRows')],
    ['schedules', 'Schedules', lazy('schedules', 'Schedules')],
    ['dead-letters', 'Dead letters', lazy('dead_letters', 'DeadLetters')],
    ['store', 'Store', lazy('store', 'Store')],
    ['cluster', 'Cluster', lazy('cluster', 'Cluster')],
  ],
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
      <p class="quiet">The host was started with it, in <code>STEAD_ADMIN_TOKEN</code> or in the variable of a smaller role. This tab keeps it until it is closed.</p>
    </form>
  </main>`;
}

function Menu({ page, node }) {
  return html`<nav class="menu" aria-label="Pages">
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
  useLayoutEffect(() => {
    access.onChange = update;
    addEventListener('hashchange', update);
  }, []);
  const { data: node } = useData((signal) => (access.isClosed ? undefined : ask('GetNode', {}, signal)), [access.isClosed], 10_000);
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
    <${Menu} page=${page} node=${node} />
    <main id="main" tabindex="-1" ref=${main}><${Shown} key=${path} parts=${parts.slice(1)} query=${query} node=${node} /></main>
    <${Shell} />`;
}

// The browser draws the first view once, with its data.
prefetch(['GetNode', 'ListServices'], () => render(html`<${App} />`, document.body));

// Queries over the tables of views. The host writes the exports, so they are those of `stead sql`.
import { ask, useData } from './api.js';
import { Empty, Fault, Head, Loaded, PAGE_SIZE, Table, act, count, right } from './parts.js';
import { html, useRef, useState } from './preact.js';

/** @typedef {{ name: string, type: string }} Column */
/** @typedef {{ query: string, columns: Column[], rows: Record<string, unknown>[], nextPageToken: string }} Result */

const EXPORTS = [['CSV', 'CSV', 'rows.csv'], ['JSON lines', 'JSON_LINES', 'rows.jsonl']];

// Outlives the page, but stays out of the browser's history: a query may name people.
let draft = '';

/** @param {string} query @param {string} format @param {string} file */
async function save(query, format, file) {
  const parts = [];
  let [pageToken, rows] = ['', 0];
  do {
    const page = await ask('RunQuery', { query, format, pageSize: 1000, pageToken });
    parts.push(new Blob([page.text]));
    rows += page.rowCount;
    pageToken = page.nextPageToken;
  } while (pageToken);
  const href = URL.createObjectURL(new Blob(parts));
  Object.assign(document.createElement('a'), { href, download: file }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
  return `${file} has ${count(rows, 'row')}`;
}

/** Puts the cursor at the place that an error names. @param {HTMLTextAreaElement} editor @param {string} message */
function point(editor, message) {
  const [, line, column] = /^line (\d+), column (\d+)/.exec(message)?.map(Number) ?? [];
  if (!line) return;
  const lines = editor.value.split('\n').slice(0, line);
  const at = [...lines.slice(0, -1), [...lines.at(-1)].slice(0, column - 1).join('')].join('\n').length;
  editor.focus();
  editor.setSelectionRange(at, at);
}

/** @param {Result} result */
function Rows({ columns, rows }) {
  const isNumber = (/** @type {Column} */ { type }) => type === 'integer' || type === 'double';
  return html`<div class="result"><${Table} label="Result" columns=${columns.map((it) => (isNumber(it) ? right(it.name) : it.name))}>
    ${rows.map((row) => html`<tr>${columns.map((column) => {
      const value = row[column.name];
      return html`<td class=${value === null ? 'quiet' : isNumber(column) && 'number'}>${typeof value === 'string' ? value : JSON.stringify(value)}</td>`;
    })}</tr>`)}
  <//></div>`;
}

export function Sql() {
  const tables = useData((signal) => ask('ListTables', {}, signal), []);
  const [{ result, error }, show] = useState({});
  const [isBusy, setBusy] = useState(false);
  const editor = useRef();
  const busy = async (/** @type {() => Promise<void>} */ work) => {
    if (isBusy) return;
    setBusy(true);
    await work();
    setBusy(false);
  };
  /** @param {string} query @param {Result} [before] */
  const run = (query, before) => busy(async () => {
    try {
      const page = await ask('RunQuery', { query, pageSize: PAGE_SIZE, pageToken: before?.nextPageToken });
      const rows = page.text.split('\n').slice(0, -1).map((line) => JSON.parse(line));
      show({ result: { ...page, query, rows: [...(before?.rows ?? []), ...rows] } });
    } catch (error) {
      show({ result: before, error });
      if (editor.current?.value === query) point(editor.current, error.message);
    }
  });
  const select = (/** @type {string} */ table) => run((editor.current.value = draft = `SELECT * FROM ${table}`));
  return html`<${Head} title="SQL" />
    <section>
      <textarea class="code" rows="5" aria-label="Query" spellcheck=${false} placeholder="SELECT .. FROM .." ref=${editor} defaultValue=${draft}
        onInput=${() => (draft = editor.current.value)} onKeyDown=${(event) => event.key === 'Enter' && (event.ctrlKey || event.metaKey) && run(draft)} />
      <div class="buttons">
        <button type="button" class="main" title="Ctrl+Enter" disabled=${isBusy} onClick=${() => run(draft)}>Run</button>
        ${result && EXPORTS.map(([name, format, file]) => html`<button type="button" disabled=${isBusy}
          onClick=${() => busy(() => act(() => save(result.query, format, file)))}>Export ${name}</button>`)}
        <span class="quiet" role="status">${isBusy ? 'Running' : result && `${result.nextPageToken && 'The first '}${count(result.rows.length, 'row')}`}</span>
      </div>
      <${Fault} error=${error} />
      ${result && html`<${Rows} ...${result} />`}
      ${result?.nextPageToken && html`<button type="button" onClick=${() => run(result.query, result)}>More rows</button>`}
    </section>
    <${Loaded} ...${tables}>${({ tables }) => tables.length
      ? html`<${Table} label="Tables" columns=${['Table', 'Columns']}>${tables.map(({ name, service, columns }) => html`<tr>
          <td><button type="button" class="plain" title=${service} onClick=${() => select(name)}>${name}</button></td>
          <td>${columns.map((it, at) => html`${at > 0 && ', '}<code>${it.name}</code> <span class="quiet">${it.type}</span>`)}</td>
        </tr>`)}<//>`
      : html`<${Empty} title="There are no tables"><p>Each view that you deploy is a table.</p><//>`}<//>`;
}

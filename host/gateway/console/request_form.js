// A form for a protobuf message, made from its descriptor. Its value is the message's JSON.
import { Comment, Select, shortName } from './parts.js';
import { html, useState } from './preact.js';

const NUMBERS = /^(double|float|[su]?int(32|64)|s?fixed(32|64))$/;

// Messages whose JSON is one text or number, with an example.
const TEXTS = {
  'google.protobuf.Timestamp': '2026-12-24T18:00:00Z',
  'google.protobuf.Duration': '1.5s',
  'google.protobuf.FieldMask': 'name,address.city',
  'google.protobuf.StringValue': '',
  'google.protobuf.BytesValue': 'base64',
};
const WRAPPED = /^google\.protobuf\.(Double|Float|U?Int(32|64))Value$/;
const ANY_JSON = /^google\.protobuf\.(Any|Struct|Value|ListValue)$/;

const isNumber = (type) => NUMBERS.test(type) || WRAPPED.test(type);
const isBool = (type) => type === 'bool' || type === 'google.protobuf.BoolValue';
const isObject = (types, type) => types.messages.has(type) && !(type in TEXTS) && !isNumber(type) && !isBool(type);

// Numbers stay text where JavaScript would change them, and where they are none: the host says so.
function fromText(type, text) {
  const number = Number(text);
  return isNumber(type) && text !== '' && String(number) === text ? number : text;
}

export function emptyValue(types, type) {
  if (isBool(type)) return false;
  if (isObject(types, type)) return {};
  return types.enums.get(type)?.[0] ?? '';
}

function without(object, name) {
  const { [name]: _, ...rest } = object;
  return rest;
}

function JsonInput({ id, value, onChange }) {
  const [text, setText] = useState(() => JSON.stringify(value, null, 2));
  const [fault, setFault] = useState('');
  const onInput = (event) => {
    setText(event.target.value);
    try {
      onChange(JSON.parse(event.target.value));
      setFault('');
    } catch (error) {
      setFault(error.message);
    }
  };
  return html`<textarea id=${id} class="code" rows="3" spellcheck=${false} value=${text} onInput=${onInput}></textarea>
    ${fault && html`<p class="hint is-fault">${fault}</p>`}`;
}

// An input for one value that is neither a list nor a map.
function Single({ id, type, value, onChange, types }) {
  if (isBool(type)) {
    return html`<input id=${id} type="checkbox" checked=${value === true} onChange=${(event) => onChange(event.target.checked)} />`;
  }
  const names = types.enums.get(type);
  if (names) {
    return html`<${Select} id=${id} value=${value ?? names[0]} options=${names} onChange=${onChange} />`;
  }
  if (ANY_JSON.test(type)) return html`<${JsonInput} id=${id} value=${value ?? {}} onChange=${onChange} />`;
  if (isObject(types, type)) {
    return html`<div class="inner"><${Message} id=${id} type=${type} value=${value ?? {}} onChange=${onChange} types=${types} /></div>`;
  }
  return html`<input id=${id} inputmode=${isNumber(type) ? 'decimal' : undefined} autocomplete="off" spellcheck=${false}
    placeholder=${TEXTS[type] ?? (type === 'bytes' ? 'base64' : undefined)} value=${value ?? ''}
    onInput=${(event) => onChange(fromText(type, event.target.value))} />`;
}

const Remove = ({ what, onClick }) =>
  html`<button type="button" class="plain" aria-label=${`Remove ${what}`} title="Remove" onClick=${onClick}>×</button>`;

function List({ id, field, value, onChange, types }) {
  const set = (at, item) => onChange(value.map((old, index) => (index === at ? item : old)));
  return html`<ol class="items">
    ${value.map((item, at) => html`<li>
      <${Single} id=${`${id}-${at}`} type=${field.type} value=${item} onChange=${(item) => set(at, item)} types=${types} />
      <${Remove} what=${`${field.name} ${at + 1}`} onClick=${() => onChange(value.filter((_, index) => index !== at))} />
    </li>`)}
    <li><button type="button" onClick=${() => onChange([...value, emptyValue(types, field.type)])}>Add to ${field.name}</button></li>
  </ol>`;
}

function Entries({ id, field, value, onChange, types }) {
  const entries = Object.entries(value);
  const set = (at, entry) => onChange(Object.fromEntries(entries.map((old, index) => (index === at ? entry : old))));
  return html`<ol class="items">
    ${entries.map(([key, item], at) => html`<li>
      <input aria-label=${`Key ${at + 1}`} value=${key} onChange=${(event) => set(at, [event.target.value, item])} />
      <${Single} id=${`${id}-${at}`} type=${field.type} value=${item} onChange=${(item) => set(at, [key, item])} types=${types} />
      <${Remove} what=${key} onClick=${() => onChange(without(value, key))} />
    </li>`)}
    <li><button type="button" disabled=${'' in value}
      onClick=${() => onChange({ ...value, '': emptyValue(types, field.type) })}>Add to ${field.name}</button></li>
  </ol>`;
}

function Field({ id, field, value, onChange, types }) {
  if (field.repeated) return html`<${List} id=${id} field=${field} value=${value ?? []} onChange=${onChange} types=${types} />`;
  if (field.mapKey) return html`<${Entries} id=${id} field=${field} value=${value ?? {}} onChange=${onChange} types=${types} />`;
  const isInner = isObject(types, field.type);
  // A message may contain itself, so it is opened on demand.
  if (isInner && value === undefined) {
    return html`<button type="button" id=${id} onClick=${() => onChange({})}>Set ${field.name}</button>`;
  }
  return html`<div class="single">
    <${Single} id=${id} type=${field.type} value=${value} onChange=${onChange} types=${types} />
    ${isInner && html`<${Remove} what=${field.name} onClick=${() => onChange(undefined)} />`}
  </div>`;
}

const typeOf = (field) => {
  const type = shortName(field.type);
  return field.mapKey ? `map of ${type}` : field.repeated ? `list of ${type}` : type;
};

// The fields of a oneof are one row, with a choice between them.
function rowsOf(fields) {
  const rows = new Map();
  for (const field of fields) {
    const name = field.oneof ? `oneof ${field.oneof}` : field.name;
    rows.set(name, [...(rows.get(name) ?? []), field]);
  }
  return [...rows.values()];
}

function OneOf({ id, fields, value, onChange, types }) {
  const chosen = fields.find((field) => field.name in value);
  const choose = (name) => {
    const rest = fields.reduce((rest, field) => without(rest, field.name), value);
    const field = fields.find((field) => field.name === name);
    onChange(field ? { ...rest, [field.name]: emptyValue(types, field.type) } : rest);
  };
  return html`<div class="row">
    <label for=${id}>${fields[0].oneof}<small>one of ${fields.length}</small></label>
    <div>
      <${Select} id=${id} value=${chosen?.name ?? ''} options=${[['', 'nothing'], ...fields.map((field) => field.name)]} onChange=${choose} />
      ${chosen && html`<${Single} key=${chosen.name} id=${`${id}-${chosen.name}`} type=${chosen.type} value=${value[chosen.name]} types=${types}
        onChange=${(inner) => onChange({ ...value, [chosen.name]: inner })} />`}
    </div>
  </div>`;
}

export function Message({ id, type, value, onChange, types }) {
  const fields = types.messages.get(type) ?? [];
  if (!fields.length) return html`<p class="quiet">${shortName(type)} has no fields.</p>`;
  return rowsOf(fields).map((row) => {
    const [field] = row;
    const own = `${id}-${field.name}`;
    if (field.oneof) return html`<${OneOf} id=${own} fields=${row} value=${value} onChange=${onChange} types=${types} />`;
    // What is not set is left out, as protobuf does.
    const set = (inner) => {
      const isUnset = inner === undefined || inner === '' || inner === false || (Array.isArray(inner) && !inner.length);
      onChange(isUnset ? without(value, field.name) : { ...value, [field.name]: inner });
    };
    return html`<div class="row">
      <label for=${own}>${field.name}<small>${field.entityKey ? 'entity' : typeOf(field)}</small></label>
      <${Field} id=${own} field=${field} value=${value[field.name]} onChange=${set} types=${types} />
      ${field.comment && html`<p class="hint quiet"><${Comment} text=${field.comment} /></p>`}
    </div>`;
  });
}

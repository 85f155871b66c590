// The nodes, and which of them owns how many shards.
import { ask, useData } from './api.js';
import { Command, Empty, Fault, Head, Loaded, Long, Table, Time, confirmAndAct, count, number, right, secondsOf, span } from './parts.js';
import { html } from './preact.js';

function Shards({ cluster: { shards, members } }) {
  const parts = [...members.map((member, at) => [member.shards, `node ${member.nodeId.slice(0, 8)}`, `owner-${at % 6}`]), [shards.free, 'free', 'free'], [shards.halted, 'halted', 'halted']];
  const shown = parts.filter(([size]) => size > 0);
  return html`<section aria-label="Shards"><h2>${count(shards.total, 'shard')} ${shards.moving > 0 && html`<small>${shards.moving} moving from this node</small>`}</h2>
    <div class="shards">${shown.map(([size, owner, style]) => html`<span class=${style} style=${{ flexGrow: size }} title=${`${owner}: ${size}`}></span>`)}</div>
    <p class="legend">${shown.map(([size, owner, style]) => html`<span><i class=${style}></i>${owner} ${number(size)}</span>`)}</p>
  </section>`;
}

export function Cluster() {
  const found = useData(async (signal) => {
    try {
      return await ask('GetCluster', {}, signal);
    } catch (error) {
      if (error.code !== 'failed_precondition') throw error;
      return { alone: error.message };
    }
  }, [], 2000);
  const drain = (member, cancel) => () => {
    const name = member.nodeId.slice(0, 8);
    const question = {
      title: cancel ? `Let node ${name} take shards again?` : `Drain node ${name}?`, action: cancel ? 'Cancel the drain' : 'Drain', isDanger: !cancel,
      body: html`<p>${cancel ? 'The cluster gives it a share of the entities.' : `Its ${count(member.shards, 'shard')} move to other nodes. No call fails.`}</p>`,
    };
    confirmAndAct(question, found.reload, async () => {
      await ask('DrainNode', { node: member.nodeId, cancel });
      return cancel ? `Node ${name} takes shards again` : `Node ${name} gives its shards away`;
    });
  };
  return html`<${Head} title="Cluster" />
    <${Loaded} ...${found}>${(cluster) => {
      if (cluster.alone) return html`<${Empty} title="A single node"><p>${cluster.alone}</p><${Command} text="stead serve --store postgres://stead@db.internal/stead --peer 10.0.0.7:7834" /><//>`;
      return html`
        ${cluster.storeSilent && html`<${Fault} error=${{ message: `This node cannot read the store; it last did ${span(secondsOf(cluster.readAgo))} ago.` }} />`}
        ${cluster.disagreements.map((message) => html`<${Fault} error=${{ message }} />`)}
        <${Shards} cluster=${cluster} />
        <${Table} label="Nodes" columns=${['Node', 'Address', 'State', right('Shards'), 'Lease renewed', 'Revision', 'Started', 'Version', '']}>
          ${cluster.members.map((member) => html`<tr key=${member.nodeId}>
            <td><${Long} text=${member.nodeId} shown=${8} what="id" />${member.nodeId === cluster.nodeId && html` <span class="badge">this one</span>`}</td>
            <td>${member.address}${member.zone && html` <span class="quiet">${member.zone}</span>`}</td>
            <td>${member.state}${['suspected', 'down'].includes(member.gossip) && html` <span class="is-fault">${member.gossip}</span>`}</td>
            <td class="number">${number(member.shards)}</td>
            <td>${span(secondsOf(member.leaseAge))} ago</td>
            <td>${member.revision}${member.broken && html`<p class="is-fault">${member.broken}</p>`}</td>
            <td><${Time} at=${member.startTime} /></td>
            <td>${member.version}</td>
            <td class="actions">${member.state === 'active' && html`<button onClick=${drain(member, false)}>Drain</button>`}
              ${member.state === 'draining' && html`<button onClick=${drain(member, true)}>Cancel the drain</button>`}</td>
          </tr>`)}
        <//>
        <p class="quiet">The lease of this node lasts another ${span(secondsOf(cluster.leaseRemaining))}.</p>
        <p class="quiet">Cluster <${Long} text=${cluster.clusterId} shown=${36} what="id" /></p>`;
    }}<//>`;
}

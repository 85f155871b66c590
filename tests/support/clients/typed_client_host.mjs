// The host of typed_client.mjs, and the network before it, which the tests break.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import tls from 'node:tls';
import { promisify } from 'node:util';

const PATIENCE_MS = 60_000;

/** Waits until `look` gives `wanted`. */
export async function becomes(look, wanted = true) {
  for (const deadline = Date.now() + PATIENCE_MS; ; await pause(20)) {
    const found = await look();
    try {
      return assert.deepEqual(found, wanted);
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

export class Host {
  #secret = randomBytes(32).toString('hex');

  constructor(binary, dir) {
    Object.assign(this, { binary, dir });
    writeFileSync(join(dir, 'key'), this.#secret);
  }

  /** On other ports each time. Relays follow. */
  async start(...flags) {
    const ports = join(this.dir, 'ports.json');
    rmSync(ports, { force: true });
    const all = ['serve', '--listen=127.0.0.1:0', '--admin=127.0.0.1:0', '--ports-file', ports, '--jwt-keys=secret:key', '--cors-allowed-origins=*'];
    this.process = spawn(this.binary, [...all, ...flags], { cwd: this.dir, stdio: ['ignore', 'ignore', 'pipe'] });
    this.ended = once(this.process, 'close');
    let log = '';
    this.process.stderr.on('data', (text) => (log += text));
    await becomes(() => (assert.equal(this.process.exitCode, null, log), existsSync(ports)));
    Object.assign(this, JSON.parse(readFileSync(ports, 'utf8')));
    this.port = Number(new URL(this.services).port);
  }

  async stop(signal) {
    this.process?.kill(signal);
    await this.ended;
    this.port = undefined;
  }

  stead(...args) {
    const env = { ...process.env, STEAD_URL: this.services, STEAD_ADMIN_URL: this.admin };
    return promisify(execFile)(this.binary, args, { cwd: this.dir, env });
  }

  token(sub, seconds = 3600) {
    const parts = [{ alg: 'HS256' }, { sub, exp: Math.floor(Date.now() / 1000) + seconds }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${signed}.${createHmac('sha256', this.#secret).update(signed).digest('base64url')}`;
  }

  /** A call that goes through no relay, and not through the client. */
  async post(method, request) {
    const headers = { 'content-type': 'application/json', authorization: `Bearer ${this.token('observer')}` };
    const response = await fetch(`${this.services}/${method}`, { method: 'POST', headers, body: JSON.stringify(request) });
    assert.equal(response.status, 200, await response.clone().text());
    return response.json();
  }

  async certificate() {
    const options = '-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.pem -subj /CN=relay';
    await promisify(execFile)('openssl', ['req', ...options.split(' ')], { cwd: this.dir });
    return { key: readFileSync(join(this.dir, 'tls.key')), cert: readFileSync(join(this.dir, 'tls.pem')) };
  }
}

/** Passes bytes between clients and the host. With `secure`, it ends TLS. */
export class Relay {
  links = new Set();
  /** New connections lose the host's bytes too. */
  #isMuted = false;

  static async before(host, secure) {
    const relay = new Relay();
    const accept = (client) => relay.#link(client, host.port);
    relay.server = secure ? tls.createServer(secure, accept) : net.createServer(accept);
    await once(relay.server.listen(0, '127.0.0.1'), 'listening');
    relay.url = `${secure ? 'https' : 'http'}://127.0.0.1:${relay.server.address().port}`;
    return relay;
  }

  #link(client, port) {
    if (!port) return client.destroy();
    const host = net.connect(port, '127.0.0.1');
    const link = { client, host, isMuted: this.#isMuted, isUsed: false };
    this.links.add(link);
    client.setNoDelay().on('data', (bytes) => ((link.isUsed = true), host.write(bytes)));
    host.setNoDelay().on('data', (bytes) => link.isMuted || client.write(bytes));
    for (const socket of [client, host]) socket.on('error', () => {});
    client.on('close', () => (host.destroy(), this.links.delete(link)));
    host.on('close', () => link.isMuted || client.end());
  }

  /** A browser also opens connections that it may need later. */
  get connections() {
    return [...this.links].filter(({ isUsed }) => isUsed).length;
  }

  /** Requests still arrive, but nothing comes back. */
  mute() {
    this.#isMuted = true;
    for (const link of this.links) link.isMuted = true;
  }

  /** New connections work again. The others stay silent for ever. */
  admit() {
    this.#isMuted = false;
  }

  /** Ends all connections, after these bytes. */
  cut(last = '') {
    this.admit();
    for (const { client } of this.links) client.end(last, () => client.destroy());
  }

  close() {
    for (const { client } of this.links) client.destroy();
    this.server.close();
  }
}

// Follows the tutorial as a reader would: `node tutorial.mjs CHROMIUM STEAD docs/learn/tutorial.md`.
//
// The page is the script:
// - A `console` block has commands after `$ `, each followed by lines that its output must have. `...` matches any text,
//   and white space may differ.
//   A command must fail if the first of those lines begins with `error:`, and succeed otherwise.
// - Any other block follows "Create `FILE`:", "Replace `FILE`:", "Append to `FILE`:" or, as a diff, "Edit `FILE`:".
// - The paragraph that begins with "Open <URL>" says which seats a browser shows, and which one to click.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { chromium } from 'playwright-core';

const [executablePath, binary, tutorial] = process.argv.slice(2);

// The first build compiles the JavaScript engine, on a machine that runs other tests too.
const BUILT_WITHIN_MS = 600_000;
const SEEN_WITHIN_MS = 120_000;
const FREE_PORTS = '--listen 127.0.0.1:0 --admin 127.0.0.1:0';
// Commands that only read are repeated until they show what the page says: timers, views and workflows take their time.
const READS = /^(curl (?!.* -d )|stead entity events |stead call \w+\/Get )/;

const root = mkdtempSync(join(tmpdir(), 'stead-tutorial-'));
mkdirSync(join(root, 'bin'));
symlinkSync(resolve(binary), join(root, 'bin/stead'));
const env = {
  ...process.env,
  PATH: `${join(root, 'bin')}:${process.env.PATH}`,
  NO_COLOR: '1',
  npm_config_audit: 'false',
  npm_config_prefer_offline: 'true',
};
let cwd = root;
/** The `stead dev` or `stead serve` of the first terminal. */
let host;
/** The files that the reader has changed and not saved yet, with their text. */
const unsaved = new Map();

/** The page's text with the ports of the running host. */
function local(text) {
  if (!host) return text;
  return text.replaceAll('127.0.0.1:7832', host.services).replaceAll('127.0.0.1:7833', host.admin);
}

function shows(output, lines) {
  const squeezed = (text) => text.trim().replace(/\s+/g, ' ');
  const parts = lines.flatMap((line) => local(line).split('...')).map(squeezed);
  let rest = squeezed(output);
  return parts.every((part) => {
    const at = rest.indexOf(part);
    rest = rest.slice(at + part.length);
    return at >= 0;
  });
}

async function until(withinMs, found, complaint) {
  const deadline = Date.now() + withinMs;
  for (;;) {
    const value = await found();
    if (value) return value;
    assert.ok(Date.now() < deadline, complaint());
    await pause(200);
  }
}

function start(command, timeout) {
  const addresses = host && { STEAD_URL: `http://${host.services}`, STEAD_ADMIN_URL: `http://${host.admin}` };
  const child = spawn('sh', ['-c', command], { cwd, env: { ...env, ...addresses }, timeout, stdio: ['ignore', 'pipe', 'pipe'] });
  const started = { child, output: '', ended: once(child, 'close') };
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (started.output += text));
  return started;
}

function hostHas(found) {
  const alive = () => {
    assert.equal(host.child.exitCode, null, host.output);
    assert.doesNotMatch(host.output, /waiting for a change\n/);
    return found();
  };
  return until(BUILT_WITHIN_MS, alive, () => `the host is not ready:\n${host.output}`);
}

async function stopHost() {
  host?.child.kill('SIGINT');
  await host?.ended;
  host = undefined;
}

async function startHost(command, expected) {
  await stopHost();
  if (command === 'stead dev') {
    host = Object.assign(start(`exec ${command} ${FREE_PORTS}`), { isDev: true });
    const addresses = /is live at http:\/\/([\d.:]+)[^]*what happens: http:\/\/([\d.:]+)\//;
    [, host.services, host.admin] = await hostHas(() => addresses.exec(host.output));
  } else {
    const ports = join(root, 'ports.json');
    host = start(`exec ${command} ${FREE_PORTS} --ports-file '${ports}'`);
    await hostHas(() => existsSync(ports));
    const { services, admin } = JSON.parse(readFileSync(ports, 'utf8'));
    Object.assign(host, { services: new URL(services).host, admin: new URL(admin).host });
  }
  assert.ok(shows(host.output, expected), `${command} says:\n${host.output}`);
}

/** Writes the changed files, and waits until `stead dev` serves them. */
async function save() {
  if (unsaved.size === 0) return;
  const dev = host?.isDev ? host : undefined;
  // It is stopped meanwhile, so that it sees one change however slow this script is.
  dev?.child.kill('SIGSTOP');
  const before = dev?.output.length;
  try {
    for (const [path, text] of unsaved) {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, text);
    }
  } finally {
    dev?.child.kill('SIGCONT');
  }
  unsaved.clear();
  if (dev) await hostHas(() => dev.output.includes(' is live at ', before));
}

async function run(command, expected) {
  await save();
  if (command.startsWith('cd ')) return void (cwd = join(cwd, command.slice(3)));
  if (/^stead (dev|serve)\b/.test(command)) return startHost(command, expected);
  let complaint;
  const isAsWritten = async () => {
    const started = start(`exec ${local(command)}`, BUILT_WITHIN_MS);
    const [code] = await started.ended;
    complaint = `$ ${command}\nended with ${code} and printed:\n${started.output}\nThe page says:\n${expected.join('\n')}`;
    return (code !== 0) === /^error:/.test(expected[0] ?? '') && shows(started.output, expected);
  };
  await until(READS.test(command) ? SEEN_WITHIN_MS : 0, isAsWritten, () => complaint);
}

function patched(text, diff) {
  for (const hunk of diff.split(/^@@\n/m)) {
    const side = (other) => hunk.replace(new RegExp(`^[${other}].*\\n`, 'gm'), '').replace(/^[-+ ]/gm, '');
    const around = `\n${text}`.split(`\n${side('+')}`);
    assert.equal(around.length, 2, `these lines must be in the file once:\n${side('+')}`);
    text = around.join(`\n${side('-')}`).slice(1);
  }
  return text;
}

function change(introduction, block) {
  const [, verb, file] = /(Create|Replace|Append to|Edit)\s`(\S+)`:$/.exec(introduction) ?? assert.fail(`no file is named for:\n${block}`);
  const path = join(cwd, file);
  const text = unsaved.get(path) ?? (existsSync(path) ? readFileSync(path, 'utf8') : undefined);
  assert.equal(text === undefined, verb === 'Create', `${verb} ${file}`);
  if (verb === 'Edit') unsaved.set(path, patched(text, block));
  else unsaved.set(path, verb === 'Append to' ? `${text}\n${block}` : block);
}

async function browse(paragraph) {
  await save();
  const [, url, grey, clicked] = /^Open <(\S+)> in two windows\. (.*) are grey\. Click (\w+) /.exec(local(paragraph));
  const browser = await chromium.launch({ executablePath });
  try {
    const pages = [await browser.newPage(), await browser.newPage()];
    const bothShow = async (seats) => {
      for (const page of pages) {
        let found;
        const isGrey = async () => (found = await page.locator('button:disabled').allTextContents()).join() === seats.toSorted().join();
        await until(SEEN_WITHIN_MS, isGrey, () => `${found} are grey, not ${seats}`);
      }
    };
    for (const page of pages) {
      page.setDefaultTimeout(SEEN_WITHIN_MS);
      page.on('pageerror', (error) => console.log(error.stack));
      await page.goto(url);
    }
    const taken = grey.split(/, | and /);
    await bothShow(taken);
    await pages[0].getByRole('button', { name: clicked }).click();
    await bothShow([...taken, clicked]);
  } finally {
    await browser.close();
  }
}

async function follow(page) {
  let [introduction, hasBrowsed] = ['', false];
  for (const [, language, block, paragraph] of page.matchAll(/^```(\w*)\n([^]*?)^```$|^((?:.+\n)+)/gm)) {
    if (language === 'console') {
      for (const step of block.split(/^\$ /m).slice(1)) {
        const [command, ...expected] = step.trimEnd().split('\n');
        await run(command, expected);
      }
    } else if (block) {
      change(introduction, block);
    } else if (paragraph.startsWith('Open <')) {
      await browse(paragraph);
      hasBrowsed = true;
    }
    introduction = paragraph?.trim() ?? '';
  }
  assert.ok(hasBrowsed, 'the page opens no browser');
  assert.deepEqual([...unsaved.keys()], [], 'nothing runs after the last change');
}

try {
  await follow(readFileSync(tutorial, 'utf8'));
} finally {
  await stopHost();
  rmSync(root, { recursive: true });
}
console.log('ok');

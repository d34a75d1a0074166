/** A real browser shows a page of another origin, which calls a real node. */
import { expect } from 'chai';
import { build } from 'esbuild';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type Server, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';

import { launchChromium } from '../../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';

describe('a page of another origin in a browser', () => {
  let browser: Browser | undefined;
  let site: Server;
  let origin: string;
  let cluster: TestCluster;
  let node: NodeProcess;
  let page: Page;

  before(async function () {
    requires(this, 'chromium-headless-shell');
    const entryPoints = [join(import.meta.dirname, '../../../lib/client/index.ts')];
    const { outputFiles } = await build({ entryPoints, bundle: true, globalName: 'shiplog', write: false });
    site = createServer((_request, response) =>
      response.writeHead(200, { 'content-type': 'text/html' }).end(),
    );
    await once(site.listen(0, '127.0.0.1'), 'listening');
    origin = `http://localhost:${(site.address() as AddressInfo).port}`;
    cluster = await TestCluster.create();
    node = await cluster.start('primary', { config: await configure([]) });
    browser = await launchChromium();
    page = await browser.newPage();
    await page.goto(origin);
    await page.addScriptTag({ content: outputFiles[0]!.text });
  });
  after(async () => {
    if (browser === undefined) return;
    await browser.close();
    site.close();
    await cluster.dispose();
  });

  async function configure(allowedOrigins: readonly string[]): Promise<string> {
    const file = join(cluster.directory, 'node.json');
    await writeFile(file, JSON.stringify({ allowedOrigins }));
    return file;
  }

  async function allow(origins: readonly string[]): Promise<void> {
    await configure(origins);
    node.signal('SIGHUP');
    await eventually(async () => {
      const { headers } = await node.request('GET', '/healthz', { headers: { origin } });
      return headers['access-control-allow-origin'] === origins[0];
    });
  }

  /** Runs the body of an async function in the page, with the node's `url` and a client `db`. */
  function inPage(body: string): Promise<unknown> {
    return page.evaluate(`(async (url, db = shiplog.connect(url)) => { ${body} })('${node.url}')`);
  }

  const fetchText = (path: string, init = '{}'): Promise<unknown> =>
    inPage(`return fetch(url + '${path}', ${init}).then((response) => response.text(), () => 'blocked')`);

  it('reads a key only once its origin is listed, although the browser has cached the response', async () => {
    await allow([]);
    await node.set('cached', 'on');
    await fetchText('/get/cached', `{ mode: 'no-cors' }`);
    expect(await fetchText('/get/cached')).to.equal('blocked');
    await allow([origin]);
    expect([await fetchText('/get/cached'), await fetchText('/get/cached')]).to.deep.equal(['on', 'on']);
  });

  it('reads, lists and watches with the client', async () => {
    await allow([origin]);
    await node.request('POST', '/set/flag/a?ttl=1h', { body: 'on' });
    const seen = await inPage(`
      const watch = db.watch({ prefix: 'flag/', initial: true });
      const { value: change } = await watch.next();
      await watch.return();
      return [
        change.value,
        Object.keys(await db.entry('flag/a')),
        (await db.get('missing')) ?? 'missing',
        (await db.entriesBytes(['flag/a'])).length,
        (await Array.fromAsync(db.list({ prefix: 'flag/' }))).map(({ key }) => key),
        await shiplog.connect(url, { allowStale: true, token: 't'.repeat(43) }).get('flag/a'),
        await db.hasPrimary(),
      ];`);
    expect(seen).to.deep.equal([
      'on',
      ['value', 'position', 'expires'],
      'missing',
      1,
      ['flag/a'],
      'on',
      true,
    ]);
  });

  it('can neither write nor take a snapshot', async () => {
    await allow([origin]);
    expect(await fetchText('/set/written', `{ method: 'POST', body: 'x' }`)).to.equal('blocked');
    expect(await node.get('written')).to.equal(undefined);
    expect(await fetchText('/snapshot')).to.equal('blocked');
  });

  it('watches with an EventSource until its origin is taken off the list', async () => {
    await allow([origin]);
    await inPage(`
      globalThis.heard = [];
      const source = new EventSource(url + '/watch?key=live');
      source.onmessage = ({ data }) => heard.push(JSON.parse(data).value);
      source.onerror = () => heard.push('ended');
      await new Promise((resolve) => (source.onopen = resolve));`);
    const hasHeard = async (what: string): Promise<boolean> =>
      (await inPage(`return heard.includes('${what}')`)) === true;
    await node.set('live', 'off');
    await eventually(() => hasHeard('off'));
    await allow([]);
    await eventually(() => hasHeard('ended'));
  });
});

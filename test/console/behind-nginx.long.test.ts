/** Runs Debian's nginx with the `upstream` and `location` blocks of the manual. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Browser } from 'playwright-core';
import { LIMITS } from '../../lib/base/limits.ts';
import { connect } from '../../lib/client/index.ts';
import { launchChromium } from '../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { requires } from '../support/requires.ts';
import { TestProcess } from '../support/test-process.ts';
import { openConsole, stepsOn } from './page-steps.ts';

const MANUAL = join(import.meta.dirname, '../../docs/operate/proxies.md');

describe('a node under a path of nginx', () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let node: NodeProcess;
  let nginx: TestProcess | undefined;
  let url: string;

  before(async function () {
    requires(this, 'chromium-headless-shell', 'nginx');
    browser = await launchChromium();
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
    const port = await freePort();
    url = `http://127.0.0.1:${port}/kv`;
    const [, upstream = '', location] = /^```nginx\n(upstream[^}]*\})?([^`]*)/m.exec(
      readFileSync(MANUAL, 'utf8'),
    )!;
    const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (use) => `${use}_temp_path ${use};`,
    );
    writeFileSync(
      join(cluster.directory, 'nginx.conf'),
      `daemon off; master_process off; pid nginx.pid; events {}
      http {
        access_log off; ${folders.join(' ')}
        ${upstream.replace('127.0.0.1:4455', `localhost:${new URL(node.url).port}`)}
        server { listen 127.0.0.1:${port}; ${location} }
      }`,
    );
    nginx = new TestProcess(['nginx', '-e', 'stderr', '-p', cluster.directory, '-c', 'nginx.conf'], {
      env: { ...process.env, PATH: `${process.env['PATH'] ?? ''}:/usr/sbin` },
    });
    await nginx.untilReady(async () => (await fetch(`${url}/livez`)).ok);
  });

  after(async () => {
    if (browser === undefined) return;
    await browser.close();
    await nginx?.kill();
    await cluster.dispose();
  });

  for (const path of ['', '/', '/console/', '/console/index.html']) {
    it(`serves a console at /kv${path} that saves a value`, async () => {
      await node.set('motd', 'old');
      const complaints: string[] = [];
      const page = await openConsole(browser!, `${url}${path}#key=motd`, {}, complaints);
      const { button, entry, field, sees } = stepsOn(() => page);
      await entry('motd').waitFor();
      await eventually(async () => (await field('Text').inputValue()) === 'old');
      await field('Text').fill('new');
      await button('Save').click();
      await sees(/^Saved\.$/);
      expect(await node.get('motd')).to.equal('new');
      expect(
        await page.evaluate('[...document.styleSheets].map((sheet) => sheet.cssRules.length > 0)'),
      ).to.deep.equal([true, true, true]);
      expect(complaints).to.deep.equal([]);
      await page.context().close();
    });
  }

  it('gets each key unchanged', async () => {
    const keys = ['/lead', 'a//b', 'tmp/../config', '100% a?b'];
    for (const key of keys) {
      await fetch(`${url}/set/${encodeURIComponent(key)}`, { method: 'POST', body: key });
    }
    const db = connect(node.url);
    expect(await Promise.all(keys.map((key) => db.get(key)))).to.deep.equal(keys);
  });

  it('takes the largest value', async () => {
    const body = 'x'.repeat(LIMITS.valueBytesMax);
    expect((await fetch(`${url}/set/large`, { method: 'POST', body })).status).to.equal(200);
    expect(await (await fetch(`${url}/get/large`)).text()).to.have.length(body.length);
  });

  it('links to the next page of keys', async () => {
    for (const key of ['page/1', 'page/2']) await node.set(key, '');
    const first = await fetch(`${url}/keys?prefix=page/&limit=1`);
    const next = await fetch(new URL(/<(.*)>/.exec(first.headers.get('link')!)![1]!, first.url));
    expect(await next.text()).to.equal('page/2\n');
  });
});

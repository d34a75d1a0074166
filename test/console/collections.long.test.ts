/** Tests the console's tables of Redis collections in Chromium. A gateway writes the data, and judges each change. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import type { Browser, Locator, Page } from 'playwright-core';
import { connect } from '../../lib/client/index.ts';
import { KeyLayout } from '../../lib/redis/evaluator/stored/key-layout.ts';
import { typeMarkOf } from '../../lib/protocol/collection-mark.ts';
import { pageKeyOf, validIndexIn } from '../../lib/protocol/pages.ts';
import { type LocalGateway, startLocalGateway } from '../redis/local-gateway.ts';
import { launchChromium } from '../support/chromium.ts';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { collectionOf } from '../support/paged-collection.ts';
import { requires } from '../support/requires.ts';
import { openConsole, stepsOn } from './page-steps.ts';

const PREFIX = 'site/cache/3/';
const [ADMIN, WRITER, READER] = ['a', 'w', 'r'].map((letter) => letter.repeat(32)) as [
  string,
  string,
  string,
];
const TOKENS = `admin ${ADMIN}\nreplication ${'n'.repeat(32)}\nclient-write name=site prefix=${PREFIX} ${WRITER}\nclient-read ${READER}\n`;
const names = (count: number): string[] =>
  Array.from({ length: count }, (_, number) => `member-${number}-${'x'.repeat(30)}`);

describe('a Redis collection in the console', () => {
  let browser: Browser | undefined;
  let cluster: TestCluster;
  let primary: NodeProcess;
  let replica: NodeProcess;
  let gateway: LocalGateway;
  let redis: Redis;
  let page: Page;
  const complaints: string[] = [];
  const { button, field, sees, enterToken, expectAccessible } = stepsOn(() => page);

  /** All tests share the page of a replica, with a token that is limited to one database. */
  before(async function () {
    requires(this, 'chromium-headless-shell');
    browser = await launchChromium();
    cluster = await TestCluster.create();
    const flags = { 'token-file': join(cluster.directory, 'tokens'), 'ack-default': 'step' };
    await writeFile(flags['token-file'], TOKENS, { mode: 0o600 });
    primary = await cluster.start('primary', flags);
    replica = await cluster.start('replica', { ...flags, follow: primary.url });
    primary.accessToken = replica.accessToken = ADMIN;
    await cluster.inStep();
    gateway = await startLocalGateway([primary], {
      prefix: 'site/cache/',
      access: { token: ADMIN },
      hasNearCache: false,
    });
    redis = new Redis({ host: '127.0.0.1', port: gateway.port, db: 3 });
    page = await openConsole(browser, replica.url, {}, complaints);
    await enterToken(WRITER);
  });
  afterEach(() => expect(complaints.splice(0)).to.deep.equal([]));
  after(async () => {
    if (browser === undefined) return;
    await browser.close();
    redis.disconnect();
    await gateway[Symbol.asyncDispose]();
    await cluster.dispose();
  });

  const dialog = (): Locator => page.locator('#member');
  const column = (number: number): Promise<string[]> =>
    page.locator(`#collection td:nth-child(${number}) > code`).allTextContents();
  const says = (text: string | RegExp): Promise<void> =>
    page.locator('#editor-note').getByText(text).waitFor();

  async function open(name: string, key = PREFIX + name): Promise<void> {
    // On a busy machine, the replica falls out of step, and would show an earlier value.
    await replica.caughtUpWith(primary);
    await page.evaluate(`location.hash = ${JSON.stringify(`#key=${encodeURIComponent(key)}`)}`);
    await page.locator('#reload').waitFor();
    await eventually(async () => (await field('Key').inputValue()).endsWith(key.slice(-name.length)));
  }

  /** Fills the dialog of a member, and submits it. */
  async function submit(fields: Readonly<Record<string, string>>, action = 'Save'): Promise<void> {
    for (const [label, text] of Object.entries(fields)) {
      await dialog().getByLabel(label, { exact: true }).fill(text);
    }
    await dialog().getByRole('button', { name: action, exact: true }).click();
  }

  async function add(fields: Readonly<Record<string, string>>, action = 'Add'): Promise<void> {
    await button('Add').click();
    await submit(fields, action);
    await says('Added.');
  }

  async function change(name: string, fields: Readonly<Record<string, string>>): Promise<void> {
    await button(`Open ${name}`).click();
    await submit(fields);
    await says('Saved.');
  }

  async function remove(name: string | RegExp): Promise<void> {
    await button(typeof name === 'string' ? `Remove ${name}` : name).click();
    await button('Remove').click();
    await says('Removed.');
  }

  it("shows a stream's consumer groups, and counts only its entries", async () => {
    for (const id of [1, 2, 3, 4, 5]) await redis.xadd('mail', `${id}-0`, 'to', `reader${id}@example.com`);
    await redis.xgroup('CREATE', 'mail', 'senders', '0');
    await redis.xgroup('CREATE', 'mail', 'audit', '0');
    for (const name of ['ann', 'bob']) {
      await redis.xreadgroup('GROUP', 'senders', name, 'COUNT', 1, 'STREAMS', 'mail', '>');
    }
    await open('mail');
    await sees('5 entries');
    const cells = page.getByRole('table', { name: 'Consumer groups' }).locator('td');
    expect((await cells.allTextContents()).join('|')).to.equal('audit|none|0|5|senders|ann, bob|2|3');
    await expectAccessible();
  });

  it('changes the fields of a hash, keeps its deadline, and shows any bytes as text', async () => {
    const html = '<img src=x onerror=alert(1)>';
    await redis.hset(
      'user',
      'visits',
      '7',
      html,
      'é'.repeat(60_000),
      Buffer.from([0xff]),
      Buffer.from([0xfe, 0]),
    );
    await redis.expire('user', 3_600);
    await open('user');
    expect(await column(1)).to.deep.equal(['visits', html, 'binary \\xff']);
    expect(await column(2)).to.deep.equal(['7', `${'é'.repeat(300)}…`, 'binary \\xfe\\x00']);
    await change('field visits', { Value: '8' });
    await add({ Field: 'größe', Value: '"quoted"\n' });
    await remove('field \\xff');
    expect(await redis.hgetall('user')).to.deep.equal({
      visits: '8',
      [html]: 'é'.repeat(60_000),
      größe: '"quoted"\n',
    });
    expect(await redis.ttl('user')).to.be.within(3_000, 3_600);
    await expectAccessible();
  });

  it('overwrites no member that another client has changed, but lets it change others', async () => {
    await redis.hset('busy', 'mine', '1', 'theirs', '1');
    await open('busy');
    await redis.hset('busy', 'theirs', '2');
    await button('Open field theirs').click();
    await submit({ Value: 'lost' });
    await sees('another client has changed or moved this member');
    await page.keyboard.press('Escape');
    await button('Discard').click();
    await change('field mine', { Value: '3' });
    await button('Add').click();
    await submit({ Field: 'theirs' }, 'Add');
    await sees('this member exists already');
    expect(await redis.hgetall('busy')).to.deep.equal({ mine: '3', theirs: '2' });
    await redis.del('busy');
    await submit({ Field: 'new' }, 'Add');
    await sees('the key was deleted or replaced');
    await submit({}, 'Close');
    await button('Discard').click();
    expect(await redis.exists('busy')).to.equal(0);
  });

  it('drops a begun change when the address names another key', async () => {
    for (const name of ['one', 'two']) await redis.sadd(name, 'a');
    await open('one');
    await button('Add').click();
    await open('two');
    expect(await dialog().isVisible()).to.equal(false);
  });

  it('takes no answer to a later question as the consent to remove a member', async () => {
    for (const name of ['asked', 'next']) await redis.sadd(name, 'a', 'b');
    await open('asked');
    await field('Expires in').fill('1h');
    await button('Remove member a').click();
    const opening = open('next');
    await button('Discard').click();
    await opening;
    // This later write gives a wrong removal the time to end.
    await add({ Member: 'c' });
    expect(await redis.smembers('asked')).to.have.members(['a', 'b']);
  });

  it('writes into no other key that the address has opened during a question', async () => {
    for (const name of ['left', 'reached']) await redis.hset(name, 'plan', '{}');
    await open('left');
    await redis.hset('left', 'other', '1');
    await button('Open field plan').click();
    await submit({ Value: 'no JSON' });
    await button('Save anyway').waitFor();
    await open('reached');
    await button('Save anyway').click();
    await page.locator('#member form:not([inert])').waitFor({ state: 'attached' });
    await add({ Field: 'last', Value: '1' });
    expect(await redis.hgetall('reached')).to.deep.equal({ plan: '{}', last: '1' });
  });

  it('adds to a list that workers keep changing, and to one that they have emptied', async () => {
    await redis.rpush('moving', 'job');
    await open('moving');
    await page.route('**/redis*', async (route) => {
      await redis.rpush('moving', 'other');
      await route.continue();
    });
    await add({ Item: 'by hand' }, 'Add at the tail');
    await page.unroute('**/redis*');
    await page.locator('.members').getByText('by hand').waitFor();
    expect(await redis.lrange('moving', 0, -1)).to.deep.equal(['job', 'other', 'by hand']);
    await redis.del('moving');
    await add({ Item: 'again' }, 'Add at the tail');
    await page.locator('.members').getByText('again').waitFor();
    expect(await redis.lrange('moving', 0, -1)).to.deep.equal(['again']);
  });

  /** Each queue begins with three jobs. New ones appear before them in the table. */
  const QUEUES = {
    list: {
      job: 'item 1',
      push: (key: string, id: number) => redis.lpush(key, `job ${id};`),
      read: (key: string) => redis.lrange(key, 0, -1),
    },
    'sorted set': {
      job: 'member job 2;',
      push: (key: string, id: number) => redis.zadd(key, -id, `job ${id};`),
      read: (key: string) => redis.zrange(key, '0', '-1'),
    },
    stream: {
      job: 'entry 0-2',
      push: (key: string, id: number) => redis.xadd(key, `0-${id}`, 'job', `job ${id};`),
      read: (key: string) => redis.xrange(key, '-', '+'),
    },
  };

  for (const [type, { job, push, read }] of Object.entries(QUEUES)) {
    it(`removes a job from a ${type} that grows by a page before each write`, async () => {
      const key = `growing ${type}`;
      let pushedCount = 0;
      const grow = (length: number): Promise<unknown> =>
        Promise.all(Array.from({ length }, () => push(key, (pushedCount += 1))));
      await grow(3);
      await open(key);
      await page.route('**/redis*', (route) => grow(60).then(() => route.continue()));
      await remove(job);
      await page.unroute('**/redis*');
      const left = await read(key);
      expect(left).to.have.length(pushedCount - 1);
      expect(String(left)).not.to.include('job 2;');
    });
  }

  it('removes a job from deep within a long queue that has grown', async () => {
    for (let start = 0; start < 40_000; start += 20_000) {
      await redis.rpush(
        'long',
        ...Array.from({ length: 20_000 }, (_, index) => `${start + index}`.padEnd(100, 'x')),
      );
    }
    await open('long');
    await redis.lpush('long', ...names(5_000));
    await remove('item 0');
    expect(await redis.lindex('long', 5_000)).to.match(/^1x/);
  });

  it('removes no job that a worker has taken or rescheduled', async () => {
    await redis.rpush('taken', 'a', 'b');
    await redis.zadd('delayed', 1, 'a', 2, 'b');
    for (const [key, name, interfere, reason] of [
      ['taken', 'item 0', () => redis.lpop('taken'), 'has removed this member already'],
      ['delayed', 'member a', () => redis.zadd('delayed', 3, 'a'), 'has changed or moved this member'],
      ['delayed', 'member b', () => redis.zrem('delayed', 'b'), 'has removed this member already'],
    ] as const) {
      await open(key);
      await button(`Remove ${name}`).click();
      await interfere();
      await button('Remove').click();
      await sees(reason);
    }
    expect([await redis.llen('taken'), await redis.zcard('delayed')]).to.deep.equal([1, 1]);
  });

  it('keeps the focus in place after an edit, a removal, Next and a new TTL', async () => {
    const focusedName = (): Promise<string | null> => page.locator(':focus').getAttribute('aria-label');
    await redis.rpush('focus', ...names(103));
    await open('focus');
    await change('item 3', { Item: 'edited' });
    expect(await focusedName()).to.equal('Open item 3');
    await remove('item 5');
    expect(await focusedName()).to.equal('Remove item 5');
    await button('Next members').press('Enter');
    await sees('Rows 51 to 100');
    expect(await focusedName()).to.equal('Next members');
    await page.keyboard.press('Enter');
    await sees('Rows 101 to 102');
    expect(await focusedName()).to.equal('Previous members');
    await field('Expires in').fill('1h 30m');
    await button('Save').press('Enter');
    await says('Saved.');
    await page.locator('#ttl:focus').waitFor();
    await redis.del('focus');
    await field('Expires in').fill('2h');
    await button('Save').click();
    await says('the key is gone');
    await field('Expires in').fill('');
  });

  it('says that a queue is gone if a worker empties it while it loads', async () => {
    await redis.rpush('brief', 'job');
    await page.route(
      '**/collection/**',
      async (route) => {
        await redis.lpop('brief');
        await cluster.inStep();
        await route.continue();
      },
      { times: 1 },
    );
    await open('brief');
    expect(await page.locator('#editor-note').textContent()).to.include('deleted or replaced');
  });

  it('changes exactly the chosen item of a list, also after it has moved', async () => {
    await redis.rpush('queue', 'twin', '{"id":12345678901234567890}', 'twin');
    await open('queue');
    await remove('item 2');
    await redis.lpush('queue', 'newer');
    await change('item 1', { Item: '{\n  "id": 12345678901234567891\n}' });
    await add({ Item: 'first' }, 'Add at the head');
    expect(await redis.lrange('queue', 0, -1)).to.deep.equal([
      'first',
      'newer',
      'twin',
      '{"id":12345678901234567891}',
    ]);
    await redis.lpush('queue', 'twin');
    await button('Remove item 2').click();
    await button('Remove').click();
    await sees('another client has changed or moved this member');
    expect(await redis.llen('queue')).to.equal(5);
  });

  it('pages through a large sorted set by score, finds a member, and changes its score', async () => {
    const members = names(3_000);
    await redis.zadd('schedule', ...members.flatMap((name, score) => [score, name]));
    await open('schedule');
    await button('Next members').click();
    await sees('Rows 51 to 100.');
    expect(await column(2)).to.deep.equal(members.slice(50, 100));
    await field('Find members').fill('MEMBER-2345-');
    await sees('Matches 1 to 1.');
    await button(/^Open member/).click();
    await submit({ Score: 'soon' });
    await sees('not a valid float');
    await submit({ Score: '-1.5' });
    await says('Saved.');
    await add({ Score: '-inf', Member: 'lowest' });
    expect(await redis.zrange('schedule', '0', '1', 'WITHSCORES')).to.deep.equal([
      'lowest',
      '-inf',
      members[2_345],
      '-1.5',
    ]);
  });

  it('lists a stream from its newest entry, on a phone too, and adds and removes entries', async () => {
    for (const id of ['1-1', '2-1']) await redis.xadd('events', id, 'event', 'added');
    await page.setViewportSize({ width: 360, height: 800 });
    await page.emulateMedia({ colorScheme: 'dark' });
    await open('events');
    expect(await column(1)).to.deep.equal(['2-1', '1-1']);
    await expectAccessible();
    await button('Add').click();
    await submit({ ID: '3-1', 'Fields, as JSON': '{"n":1}' }, 'Add');
    await sees('must be a JSON object of strings');
    await expectAccessible();
    await submit({ 'Fields, as JSON': '{"b":"1","2":""}' }, 'Add');
    await says('Added.');
    await remove('entry 1-1');
    expect(await redis.xrange('events', '-', '+')).to.deep.equal([
      ['2-1', ['event', 'added']],
      ['3-1', ['b', '1', '2', '']],
    ]);
    await page.setViewportSize({ width: 1_440, height: 900 });
  });

  it('changes a set whose key is stored under its hash, until its last member is gone', async () => {
    const name = 'k'.repeat(2_000);
    await redis.sadd(name, 'old');
    await redis.expire(name, 3_600);
    await open(name, new KeyLayout(PREFIX).storedKey(name));
    await change('member old', { Member: 'new' });
    expect([await redis.smembers(name), (await redis.ttl(name)) > 0]).to.deep.equal([['new'], true]);
    await remove('member new');
    await says('The key is gone.');
  });

  it('downloads all members of a large set, changes its TTL, and undoes its delete after a sweep', async () => {
    const members = names(3_000).sort();
    await redis.sadd('tags', members);
    await open('tags');
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download').click()]);
    const [saved] = Object.values<string[]>(JSON.parse(await readFile(await download.path(), 'utf8')));
    expect(saved!.sort()).to.deep.equal(members);
    await field('Expires in').fill('1h');
    await button('Save').click();
    await says('Saved.');

    const db = connect(primary.url, { token: ADMIN });
    const pageKeys = validIndexIn((await db.get(`${PREFIX}tags`))!)!.entries.map(([id]) =>
      pageKeyOf(`${PREFIX}tags`, id),
    );
    await button('Delete').click();
    await page.locator('#agree').click();
    await says('Deleted.');
    await db.batch(pageKeys.map((key) => ({ del: key })));
    await button('Undo').click();
    await says('The key is back.');
    const stored = await db.entriesBytes(pageKeys);
    expect([stored.includes(undefined), (await redis.smembers('tags')).sort()]).to.deep.equal([
      false,
      members,
    ]);
    expect(await redis.ttl('tags')).to.be.within(3_000, 3_600);
  });

  it('says before a delete that there will be no undo of a very large collection', async () => {
    for (const letter of 'abc') await redis.rpush('huge', letter.repeat(3_000_000));
    await open('huge');
    await button('Delete').click();
    await sees('There will be no Undo button');
    await page.locator('#agree').click();
    await says('Deleted.');
    expect(await button('Undo').count()).to.equal(0);
  });

  it('puts a small list back after a warning, and offers that for no large one', async () => {
    await redis.rpush('jobs', 'done');
    await redis.rpush('jobs', ...names(500));
    await redis.rpush('jobs', 'last');
    await open('jobs');
    await button('History').click();
    await page.locator('#writes-list button').nth(1).click();
    await sees('a large collection of 501 members');
    await sees(/run shiplog undo --key site\/cache\/3\/jobs --to \d/);
    expect(await button(/Put this back|Download this/).count()).to.equal(0);
    await page.locator('#writes-list button').nth(2).click();
    await button('Put this back').click();
    await sees('finished jobs run again');
    await button('Put back').click();
    await says('The old value is back.');
    expect([await column(2), await redis.lrange('jobs', 0, -1)]).to.deep.equal([['done'], ['done']]);
  });

  it('lets nobody type into a page or a damaged collection, or make a new key over a collection', async () => {
    const { root, pages } = collectionOf(`${PREFIX}paged`, ['a']);
    const damaged = { key: `${PREFIX}damaged`, value: `${typeMarkOf('hash')}[\n["visits",8]\n]}` };
    await connect(primary.url, { token: ADMIN }).batch(
      [root, ...pages, damaged].map(({ key, value }) => ({ set: key, value })),
    );
    for (const [{ key, value }, note] of [
      [pages[1]!, 'This is a page of'],
      [damaged, 'is damaged'],
    ] as const) {
      await open(key.slice(-7), key);
      await says(note);
      expect([await field('Text').inputValue(), await field('Text').isEditable()]).to.deep.equal([
        value,
        false,
      ]);
    }
    await button('New key').click();
    await field('Key').fill(root.key);
    await button('Save').click();
    await says('this key exists already');
  });

  it('deletes a queue that keeps changing, after a second question', async () => {
    await redis.rpush('busy', 'a');
    await open('busy');
    await page.route(/\/(batch|del)\b/, async (route) => {
      await redis.rpush('busy', 'next');
      await route.continue();
    });
    for (const answer of ['Cancel', 'Delete anyway']) {
      expect(await redis.exists('busy')).to.equal(1);
      await button('Delete').click();
      await page.locator('#agree').click();
      await sees('has changed since you opened it. Delete it anyway?');
      await button(answer).click();
      await says(answer === 'Cancel' ? /^Nothing was deleted/ : /^Deleted/);
    }
    await page.unrouteAll();
    expect([await redis.exists('busy'), await button('Undo').count()]).to.deep.equal([0, 0]);
  });

  it('scrolls into view when the user taps it on a phone', async () => {
    await Promise.all(names(30).map((name) => redis.sadd(`phone:${name}`, 'a')));
    await replica.caughtUpWith(primary);
    const viewport = page.viewportSize()!;
    await page.setViewportSize({ width: 360, height: 640 });
    await page.evaluate(`location.hash = '#prefix=${PREFIX}phone:'`);
    await sees('Choose a key');
    await page.evaluate('scrollTo(0, 0)');
    await page.getByRole('link', { name: 'phone:member-0-' }).click();
    await button('Open member a').waitFor();
    await eventually(async () => {
      const { y, height } = (await button('Open member a').boundingBox())!;
      return y > 0 && y + height < 640;
    });
    await page.setViewportSize(viewport);
  });

  it('shows members to a token that may only read, and offers no change', async () => {
    await redis.sadd('kept', 'a', 'b');
    await button('Change token').click();
    await enterToken(READER);
    await open('kept');
    await button('Open member a').click();
    expect(await dialog().getByLabel('Member', { exact: true }).isEditable()).to.equal(false);
    expect(await button(/^(Add|Remove|Save|Delete)/).count()).to.equal(0);
  });
});

import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import {
  chown,
  copyFile,
  mkdir,
  mkdtemp,
  readFile,
  readdir,
  rm,
  stat,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { appendTrailer } from '../../../lib/storage/sqlite/copy/snapshot-trailer.ts';
import { createSqliteDatabase } from '../../../lib/storage/sqlite/sqlite-store.ts';
import { type FakeNode, startFakeNode, tableRoute } from '../../client/admin/fake-node.ts';
import { eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { settled, until } from '../../support/until.ts';
import { shiplog, spawnShiplog } from '../shiplog-process.ts';

const CONTENT = Buffer.alloc(400_000, 'snapshot ');
const HEADERS = {
  'content-length': CONTENT.length,
  etag: `"sha256-${createHash('sha256').update(CONTENT).digest('hex')}"`,
  'shiplog-position': '1.c04d-42',
  'shiplog-cluster': 'c'.repeat(32),
  'shiplog-epoch': `1.c04d${'0'.repeat(28)}`,
  'shiplog-chain': '0000beef',
};

describe('shiplog snapshot save', () => {
  let directory: string;
  let file: string;
  let node: FakeNode | undefined;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-save-'));
    file = join(directory, 'backup.sqlite');
  });

  afterEach(async () => {
    await node?.close();
    await rm(directory, { recursive: true });
  });

  /** `answer` sees the requests for the snapshot. */
  async function start(
    answer: (response: ServerResponse, isRange: boolean) => void,
    status: object = {},
  ): Promise<string> {
    const table = tableRoute({ name: 'b', status });
    node = await startFakeNode((request, response, body) => {
      if (request.url!.startsWith('/snapshot')) answer(response, request.headers.range !== undefined);
      else table(request, response, body);
    });
    return node.url;
  }

  it('saves the file, prints its position on standard error, and overwrites no file', async () => {
    const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT));
    const { code, stdout, stderr } = await shiplog(['snapshot', 'save', url, file]);
    expect({ code, stdout }).to.deep.equal({ code: 0, stdout: '' });
    expect(stderr).to.match(/39\d(?:\.\d)? KiB at 1\.c04d-42/);
    expect(node!.requests, 'with all that was there when it began').to.include('GET /snapshot?min=1.c04d-1');
    expect((await readFile(file)).equals(CONTENT)).to.equal(true);
    expect((await shiplog(['snapshot', 'save', url, file])).code).to.equal(1);
  });

  for (const source of ['an argument', '--url', 'SHIPLOG_URL']) {
    it(`skips a node that is down in a list from ${source}`, async () => {
      const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT));
      const list = `http://127.0.0.1:${await freePort()},${url}`;
      const words = { 'an argument': [list], '--url': ['--url', list] }[source] ?? [];
      const variables = source === 'SHIPLOG_URL' ? { SHIPLOG_URL: list } : {};
      const { code, stderr } = await shiplog(['snapshot', 'save', ...words, file], { variables });
      expect(code, stderr).to.equal(0);
      expect((await readFile(file)).equals(CONTENT)).to.equal(true);
    });
  }

  it("takes a node's name as its first argument", async () => {
    const members: object[] = [];
    const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT), { members });
    members.push({ nodeId: 'second', name: 'second', url });
    const { code, stderr } = await shiplog(['snapshot', 'save', 'second', file], {
      variables: { SHIPLOG_URL: url },
    });
    expect(code, stderr).to.equal(0);
  });

  it('does not take a lone address for the name of the file', async () => {
    const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT));
    for (const address of [url, new URL(url).host]) {
      const { code, stderr } = await shiplog(['snapshot', 'save', address], {
        variables: { SHIPLOG_URL: url },
      });
      expect(stderr).to.include("missing required argument 'file'");
      expect(code).to.equal(2);
    }
  });

  for (const target of ['-', '/dev/stdout']) {
    it(`writes the backup to standard output for ${target}, and leaves no file`, async () => {
      const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT));
      const variables = { TMPDIR: directory };
      const { code, stdout, stderr } = await shiplog(['snapshot', 'save', url, target], { variables });
      expect(code, stderr).to.equal(0);
      expect(stdout === CONTENT.toString()).to.equal(true);
      expect(await readdir(directory)).to.deep.equal([]);
    });
  }

  it('fails if the reader of standard output leaves early', async () => {
    const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT));
    const child = spawnShiplog(['snapshot', 'save', url, '-'], { TMPDIR: directory });
    child.stdout.destroy();
    const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
    expect(stderr).to.include('EPIPE');
    expect(code).to.equal(1);
    expect(await readdir(directory)).to.deep.equal([]);
  });

  it('says that a named pipe is no file to save to or restore from', async () => {
    const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT));
    spawnSync('mkfifo', [file]);
    expect((await shiplog(['snapshot', 'save', url, file])).stderr).to.include('is no regular file');
    const restored = await shiplog(['snapshot', 'restore', file, join(directory, 'data')]);
    expect(restored.stderr).to.include('not standard input or a pipe');
  });

  it('warns where the node knows that its table is damaged', async () => {
    const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT), {
      table: { verdict: 'damaged', position: '1.c04d-40', reason: 'somebody was there' },
    });
    const { code, stderr } = await shiplog(['snapshot', 'save', url, file]);
    expect(code).to.equal(0);
    expect(stderr).to.include(
      'the table of b is damaged since 1.c04d-40: somebody was there; better back up another node',
    );
  });

  for (const [signal, exitCode] of [
    ['SIGINT', 130],
    ['SIGHUP', 129],
  ] as const) {
    it(`leaves nothing where ${signal} interrupts it (slow)`, async () => {
      let isAsked = false;
      const url = await start((response) => {
        response.writeHead(200, HEADERS).write(CONTENT.subarray(0, 100_000));
        isAsked = true;
      });
      const child = spawnShiplog(['snapshot', 'save', url, file]);
      const exited = once(child, 'close');
      await until(() => isAsked);
      await eventually(async () => (await readdir(directory)).length === 1);
      child.kill(signal);
      expect((await exited)[0]).to.equal(exitCode);
      expect(await readdir(directory)).to.deep.equal([]);
    });
  }

  it('removes part files of killed processes, but none that may be in use (slow)', async () => {
    const { pid: gone } = spawnSync('true');
    const part = async (name: string, ageMs: number): Promise<void> => {
      await writeFile(join(directory, name), 'half');
      const touched = new Date(Date.now() - ageMs);
      await utimes(join(directory, name), touched, touched);
    };
    const kept = [
      `backup.sqlite.shiplog-${process.pid}.part`,
      `other.sqlite.${gone}.part`,
      `backup.sqlite.old.${gone}.part`,
      'backup.sqlite.part',
      `running.sqlite.shiplog-${process.pid}.part`,
    ];
    for (const name of kept) await part(name, 3_600_000);
    await part(`monday.sqlite.shiplog-${gone}.part`, 86_400_000);
    await part(`backup.sqlite.shiplog-${gone}.part`, 120_000);
    await part(`waiting.sqlite.shiplog-${gone}.part`, 120_000);
    // Who is not alive here may be on another machine, with the same disk.
    await part(`backup.sqlite.shiplog-${2 ** 30}.part`, 0);
    const url = await start((response) => response.writeHead(200, HEADERS).end(CONTENT));
    const { code, stderr } = await shiplog(['snapshot', 'save', url, file]);
    expect(code, stderr).to.equal(0);
    expect(await readdir(directory)).to.have.members([
      'backup.sqlite',
      `backup.sqlite.shiplog-${2 ** 30}.part`,
      `waiting.sqlite.shiplog-${gone}.part`,
      ...kept,
    ]);
  });

  it('leaves a complete file when two runs write to the same name (slow)', async () => {
    const answers: ServerResponse[] = [];
    const url = await start((response, isRange) => {
      // What breaks off gets no more.
      if (isRange) {
        return void response
          .writeHead(403, { 'content-type': 'application/problem+json' })
          .end('{"code":"scope-required","title":"no","detail":"no"}');
      }
      response.writeHead(200, HEADERS).write(CONTENT.subarray(0, 100_000));
      answers.push(response);
    });
    const first = shiplog(['snapshot', 'save', url, file]);
    await until(() => answers.length === 1);
    const second = shiplog(['snapshot', 'save', url, file]);
    await until(() => answers.length === 2);
    for (let turn = 0; turn < 10; turn += 1) await settled();
    answers[0]!.end(CONTENT.subarray(100_000));
    expect((await first).code).to.equal(0);
    answers[1]!.destroy();
    expect((await second).code).not.to.equal(0);
    expect((await readFile(file)).equals(CONTENT)).to.equal(true);
  });
});

describe('shiplog snapshot restore', () => {
  it('explains an unreadable file, and does not report a broken disk', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-restore-'));
    try {
      const ofDirectory = await shiplog(['snapshot', 'restore', directory, join(directory, 'restored')]);
      expect(ofDirectory)
        .to.include({ code: 1 })
        .with.property('stderr')
        .that.match(/^shiplog: can not read \S+: there is a directory where a file is expected/);
      expect(await readdir(directory)).to.deep.equal([]);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('names the command for a file that is an export, and does not call it damaged', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-restore-'));
    try {
      for (const [content, message] of [
        [
          '{"type":"header","format":1}\n{"key":"a","value":"1"}\n',
          /is not a snapshot, but holds JSON, .*: shiplog import \S+all\n$/,
        ],
        [gzipSync('SQLite format 3'), /compressed with gzip: unpack it with gunzip first\n$/],
      ] as const) {
        await writeFile(join(directory, 'all'), content);
        const { code, stderr } = await shiplog([
          'snapshot',
          'restore',
          join(directory, 'all'),
          join(directory, 'restored'),
        ]);
        expect(stderr).to.match(message);
        expect(code).to.equal(1);
        expect(await readdir(directory)).to.deep.equal(['all']);
      }
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('quotes the directory in the command that starts the node (slow)', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-restore-'));
    try {
      const [backup, restored] = [join(directory, 'backup.sqlite'), join(directory, 'Application Support')];
      createSqliteDatabase(backup, { clusterId: 'c'.repeat(32) });
      appendTrailer(backup);
      const { stdout, stderr } = await shiplog(['snapshot', 'restore', backup, restored]);
      expect(stdout + stderr).to.include(`shiplog serve --data-dir '${restored}'`);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it("leaves all to the directory's owner, also where root restores (slow)", async function () {
    requires(this, 'root');
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-restore-'));
    try {
      const backup = join(directory, 'backup.sqlite');
      createSqliteDatabase(backup, { clusterId: 'c'.repeat(32) });
      appendTrailer(backup);
      const restored = join(directory, 'restored');
      await mkdir(restored);
      await chown(restored, 12_345, 12_346);
      const { code, stderr } = await shiplog(['snapshot', 'restore', backup, restored]);
      expect(code, stderr).to.equal(0);
      const paths = await readdir(restored, { recursive: true });
      expect(paths).to.include.members(['CURRENT', 'gen-000001/store.sqlite']);
      for (const path of paths) {
        expect(await stat(join(restored, path)), path).to.include({ uid: 12_345, gid: 12_346 });
      }
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});

describe('shiplog verify FILE', () => {
  it('tells an intact backup from a changed one, and from one without a checksum (slow)', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'shiplog-verify-'));
    try {
      const backup = join(directory, 'backup.sqlite');
      await copyFile(join(import.meta.dirname, '../../fixtures/v1.2/paged/snapshot.sqlite'), backup);
      const older = await shiplog(['verify', backup]);
      expect(older).to.include({ code: 9 }).with.property('stderr').that.includes('has no checksum');

      appendTrailer(backup);
      const intact = await shiplog(['verify', backup, '--json']);
      expect(intact.code, intact.stderr).to.equal(0);
      expect(JSON.parse(intact.stdout)).to.include({ isSound: true, hasChecksum: true });

      await writeFile(backup, (await readFile(backup, 'latin1')).replace('value 7', 'value 6'), 'latin1');
      const changed = await shiplog(['verify', backup, '--json']);
      expect(changed).to.include({ code: 5 }).with.property('stderr').that.includes('has changed');
      expect(JSON.parse(changed.stdout)).to.include({ isSound: false });
      expect(await readdir(directory)).to.deep.equal(['backup.sqlite']);
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});

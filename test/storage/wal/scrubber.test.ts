import { expect } from 'chai';
import type { Logger } from '../../../lib/env/observe/logger.ts';
import { Scrubber } from '../../../lib/storage/wal/scrubber.ts';
import type { Wal } from '../../../lib/storage/wal/wal.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { type DiskFault, MemoryDisk } from '../../support/memory-disk.ts';
import { FIRST_EPOCH, frame, makeWalDirectory, openWal, put } from './wal-under-test.ts';

const PASS_MS = 10_000;

describe('Scrubber', () => {
  let fault: { readonly path: string; readonly fault: DiskFault } | undefined;
  let disk: MemoryDisk;
  let wal: Wal;
  let clock: FakeClock;
  let said: string[];
  let failures: unknown[];
  let scrubber: Scrubber;

  beforeEach(async () => {
    fault = undefined;
    said = [];
    failures = [];
    disk = new MemoryDisk({
      seed: 1,
      intercept: (call) =>
        call.path === fault?.path && (call.name === 'readAt' || call.name === 'open')
          ? fault.fault
          : undefined,
    });
    await makeWalDirectory(disk);
    const note = (message: string): void => void said.push(message);
    const logger: Logger = { debug: () => {}, info: note, warn: note, error: note };
    wal = await openWal(disk, { segmentBytes: 1500, logger });
    await fill(wal);
    said = [];
    clock = new FakeClock();
    scrubber = new Scrubber({
      wal,
      disk,
      clock,
      logger,
      intervalMs: PASS_MS,
      onFailed: (error) => failures.push(error),
    });
  });

  afterEach(() => scrubber.stop());

  it('reports success only if every frame is sound', async () => {
    await clock.advance(PASS_MS + 1_000);
    expect(said).to.deep.equal(['scrubbed the log: every frame is sound']);
  });

  it('treats an unreadable segment as damaged and keeps the node running, so that SQLite can catch up', async () => {
    fault = { path: wal.segments[1]!.path, fault: { kind: 'error', code: 'EIO' } };
    await clock.advance(PASS_MS + 1_000);
    expect(failures).to.deep.equal([]);
    expect(said).to.deep.equal([
      'a segment of the log is damaged; followers that need it will take a snapshot',
    ]);
    expect(wal.start).to.deep.equal(wal.segments[2]!.header.before);
  });

  it('has the next group begin another segment where the damage is in the last one', async () => {
    const damaged = wal.segments.at(-1)!;
    fault = { path: damaged.path, fault: { kind: 'error', code: 'EIO' } };
    await clock.advance(PASS_MS + 1_000);
    expect(failures).to.deep.equal([]);
    await wal.append([frame([put('after', 'it')])]);
    expect(wal.segments.at(-2)).to.equal(damaged);
    expect(wal.start).to.deep.equal(wal.segments.at(-1)!.header.before);
  });

  it('tries again where the process had too many files open', async () => {
    fault = { path: wal.segments[1]!.path, fault: { kind: 'error', code: 'EMFILE' } };
    await clock.advance(PASS_MS + 1_000);
    expect(said).to.deep.equal(['a segment of the log could not be verified; the next pass tries again']);
    fault = undefined;
    await clock.advance(PASS_MS + 1_000);
    expect(said.at(-1)).to.equal('scrubbed the log: every frame is sound');
    expect(failures).to.deep.equal([]);
  });
});

describe('a log of which a segment was damaged', () => {
  it('begins after the damage, and at the oldest segment once retention has removed the damaged one', async () => {
    const disk = new MemoryDisk({ seed: 1 });
    await makeWalDirectory(disk);
    const wal = await openWal(disk, { segmentBytes: 1500 });
    await fill(wal);
    wal.setCheckpointed(wal.end);
    const { segments } = wal;
    const [first, second, third] = segments;
    wal.noteDamage(second!, new Error('a frame does not match its chain'));
    expect(wal.start).to.deep.equal(third!.header.before);
    await wal.removeOldSegments(
      { bytesMin: 0, msMin: 0, bytesMax: 0, msMax: 0 },
      { neededAfterLsn: first!.header.before.lsn, readAfterLsn: null },
    );
    expect(wal.segments).to.have.length(1);
    expect(
      wal.start,
      'or every follower would be told to take a snapshot, and after that another one',
    ).to.deep.equal(wal.segments[0]!.header.before);
  });
});

async function fill(wal: Wal): Promise<void> {
  await wal.append([FIRST_EPOCH]);
  for (let index = 0; index < 60; index += 1) await wal.append([frame([put(`k${index}`, 'v'.repeat(100))])]);
}

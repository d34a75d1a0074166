/** Takes each safeguard of the archive away once: see mutant.ts. */
import type { Mutant } from './mutant.ts';
import { ARCHIVED, WITH_ARBITER } from './plans.ts';

const CATALOG = 'archive/catalog.ts';
const RETENTION_PLAN = 'archive/retention/retention-plan.ts';

/** Primaries are cut off and replaced by force, while they go on archiving. */
const DEAD_BRANCHES = {
  ...ARCHIVED,
  archive: { ...ARCHIVED.archive, retentionMs: 15_000 },
  faults: [['isolate', 1]],
  actions: [
    ['force', 3],
    ['rejoin', 1],
  ],
} as const;

/** History expires several times during a run. */
const SHORT_RETENTION = { ...ARCHIVED, archive: { ...ARCHIVED.archive, retentionMs: 6_000 } } as const;

/** The store is often down, and nodes keep only the log that something needs. */
const STORE_OUTAGES = {
  ...ARCHIVED,
  archive: { ...ARCHIVED.archive, faults: ['refusing'], faultMs: 2_000 },
  segmentBytes: 1024,
  checkpointOperations: 5,
  retention: { bytesMin: 1024, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 },
  actions: [['promote', 1]],
} as const;

export const ARCHIVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'archived-before-the-holders-have-it',
    bug: 'wrong-restore',
    story: 'the primary archives writes that an automatic failover may still discard',
    edits: [
      {
        file: 'node/open-generation.ts',
        from: 'this.#downstream?.leases.holdersLsn ?? -1',
        to: 'wal.end.lsn',
      },
    ],
    plan: { ...WITH_ARBITER, archive: ARCHIVED.archive, faults: [['cut-off', 1]] },
    caughtAt: 5,
  },
  {
    name: 'snapshot-of-a-dead-branch-counts',
    bug: 'wrong-restore',
    story: 'the catalog offers a snapshot that a replaced primary has taken',
    edits: [
      {
        file: CATALOG,
        from: "object.kind !== 'manifest' || !isOnLine(object, history)",
        to: "object.kind !== 'manifest'",
      },
    ],
    plan: DEAD_BRANCHES,
    caughtAt: 3,
  },
  {
    name: 'log-beyond-its-epoch-counts',
    bug: 'wrong-restore',
    story: 'the catalog offers log that a failover has cut off',
    edits: [
      {
        file: 'archive/log-cover.ts',
        from: 'Math.min(object.lastLsn, epoch.lastLsn ?? Infinity)',
        to: 'object.lastLsn',
      },
    ],
    plan: DEAD_BRANCHES,
    caughtAt: 3,
  },
  {
    name: 'mark-while-a-write-is-under-way',
    bug: 'wrong-restore',
    story: 'a mark calls a time complete, although a frame of that time is still on its way to the disk',
    edits: [{ file: 'archive/upload/mark-writer.ts', from: '!source.isQuiet()', to: 'false' }],
    plan: { ...ARCHIVED, diskMs: 40 },
    caughtAt: 1,
  },
  {
    name: 'deleted-without-a-grace',
    bug: 'needed-archive-deleted',
    story: 'retention deletes objects that a restore is still reading',
    edits: [
      { file: 'archive/retention/grace-period.ts', from: 'return due;', to: 'return new Set(sizes.keys());' },
    ],
    plan: SHORT_RETENTION,
    caughtAt: 1,
  },
  {
    name: 'retention-keeps-only-young-snapshots',
    bug: 'needed-archive-deleted',
    story: 'retention deletes the snapshot that the oldest moments within the retention need',
    edits: [
      {
        file: RETENTION_PLAN,
        from: 'return baseIndex;',
        to: 'return baseIndex + 1;',
      },
    ],
    plan: SHORT_RETENTION,
    caughtAt: 1,
  },
  {
    name: 'log-not-kept-for-the-archive',
    bug: 'gap-in-archive',
    story: 'the primary removes log that the archive still lacks',
    edits: [
      {
        file: 'archive/upload/archiver.ts',
        from: 'return progress.run?.uploadedLsn ?? null;',
        to: 'return null;',
      },
    ],
    plan: STORE_OUTAGES,
    caughtAt: 2,
  },
  {
    name: 'replicas-keep-no-log-for-the-archive',
    bug: 'gap-in-archive',
    story: 'a new primary has removed log that its predecessor had not archived yet',
    edits: [
      {
        file: 'node/open-generation.ts',
        from: 'neededAfterLsn: this.#logNeeds.neededAfterLsn ?? wal.end.lsn',
        to: 'neededAfterLsn: wal.end.lsn',
      },
    ],
    plan: STORE_OUTAGES,
    caughtAt: 2,
  },
];

/**
 * Each safeguard, taken away once: see mutant.ts. Nothing of lib/ is imported but types.
 */
import type { Store } from '../../../../lib/storage/table/store.ts';
import type { MemoryStore } from '../../../support/memory-store.ts';
import { ARCHIVE_MUTANTS } from './archive-mutants.ts';
import { DRILL_MUTANTS } from './drill-mutants.ts';
import { EARLY_MUTANTS } from './early-mutants.ts';
import { CACHE_LEASE_MUTANTS } from './cache-lease-mutants.ts';
import { FILL_MUTANTS } from './fill-mutants.ts';
import { FRESHNESS_MUTANTS } from './freshness-mutants.ts';
import { RESERVATION_MUTANTS } from './reservation-mutants.ts';
import { FAILOVER_MUTANTS } from './failover-mutants.ts';
import type { Mutant } from './mutant.ts';
import {
  COUNTING,
  EXPIRING_KEYS,
  FLIPPED_BITS,
  IN_STEP,
  LISTED_KEYS,
  POWER_CUTS,
  SPLITS,
  TIGHT_LOG,
  WATCHED_KEYS,
} from './plans.ts';

/** A replica that lacks a write has mostly lost touch too. The refusal of its promotion would hide the loss. */
const PROMOTES_WITHOUT_CONTACT = {
  file: 'cluster/promotion/promotion-plan.ts',
  from: 'if (mayHaveGoneOnAlone(facts) && lastInStepMs(facts) === undefined) {',
  to: 'if (mayHaveGoneOnAlone(facts) && own.history.current === undefined) {',
};

/** In place of the thousand and more of a plan, where a mutant shows itself sooner. */
const FEW = 400;

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'answer-before-sync',
    bug: 'premature-ack',
    story: 'the log reports a group as durable without having synced it',
    edits: [
      { file: 'storage/wal/wal.ts', from: "{ mode: 'write', dataSync: true }", to: "{ mode: 'write' }" },
      { file: 'storage/wal/wal.ts', from: "{ mode: 'create', dataSync: true }", to: "{ mode: 'create' }" },
    ],
    caughtAt: 3,
  },
  {
    name: 'confirmed-before-sync',
    bug: 'premature-ack',
    story: 'a replica confirms what it has received, though it is not durable there',
    edits: [
      {
        file: 'cluster/replication/confirmation-sender.ts',
        from: '      const durableLsn = sink.end.lsn;',
        to: '      const durableLsn = Math.max(sink.end.lsn, this.received ?? 0);',
      },
      {
        file: 'cluster/replication/stream-session.ts',
        from: '    if (bytes.buffer === this.#lastChunk) return;',
        to: '    this.confirmations.received = frame.header.firstLsn + frame.header.operationCount - 1; this.confirmations.confirm();\n    if (bytes.buffer === this.#lastChunk) return;',
      },
      PROMOTES_WITHOUT_CONTACT,
    ],
    plan: {
      ...POWER_CUTS,
      nodeCount: 2,
      acks: [[1, 1]],
      faults: [
        ['power-cut', 3],
        ['long-outage', 1],
      ],
      actions: [
        ['promote-when-dead', 3],
        ['promote', 1],
      ],
      actionMs: 300,
    },
    caughtAt: 5,
  },
  {
    name: 'cached-tail-trusted',
    bug: 'unsynced-tail-trusted',
    story: 'recovery serves what it read without writing it again and syncing it',
    edits: [
      {
        file: 'storage/wal/wal-recovery.ts',
        from: '      if (isLast) await rewriteLastGroup(file, lastGroupOffset, segment.sizeBytes);\n',
        to: '      void (isLast ? lastGroupOffset : rewriteLastGroup);\n',
      },
    ],
    plan: {
      ...POWER_CUTS,
      faults: [
        ['power-cut', 3],
        ['crash-at-disk-call', 3],
        ['sync-error', 3],
        ['kill', 1],
      ],
      faultMs: 250,
    },
    caughtAt: 1,
  },
  {
    name: 'sent-before-durable',
    bug: 'unsynced-data-replicated',
    story: 'a group is handed to followers before it is synced',
    edits: [
      {
        file: 'storage/wal/wal.ts',
        from: 'await this.#activeFile!.append(segment.sizeBytes, group.bytes);',
        to: '',
      },
      {
        file: 'storage/wal/wal.ts',
        from: '    return group.batches;\n',
        to: '    await this.#activeFile.append(segment.sizeBytes - group.bytes.length, group.bytes).catch(async (error) => { throw await this.#failedWrite(error); });\n    return group.batches;\n',
      },
    ],
    caughtAt: 1,
  },
  {
    name: 'payloads-not-checked',
    bug: 'torn-append',
    story: 'recovery takes a frame for whole whose header has survived, whatever became of its payload',
    edits: [
      {
        file: 'storage/wal/segment-reader.ts',
        from: 'const chain = crc32(payload, chainOverHeader(this.#window, start, this.#before.chain));',
        to: 'const { chain } = header;',
      },
    ],
    plan: { ...POWER_CUTS, clientCount: 4, thinkMs: 30, valueBytes: 6_000 },
    caughtAt: 10,
  },
  {
    name: 'directory-not-synced',
    bug: 'unsynced-directory',
    story: 'the disk forgets names: syncs of directories are not carried out',
    environment: { diskFault: (call) => (call.name === 'syncDirectory' ? { kind: 'lie' } : undefined) },
    caughtAt: 16,
  },
  {
    name: 'small-files-not-synced-by-name',
    bug: 'unsynced-directory',
    story:
      'the directory is not synced after the rename of a small file, ' +
      'so that promises and roles are forgotten',
    edits: [{ file: 'env/disk/durable-file.ts', from: '  await disk.syncDirectory(directory);', to: '' }],
    plan: {
      ...SPLITS,
      faults: [
        ['power-cut', 3],
        ['crash-at-disk-call', 3],
        ['partition', 1],
      ],
      actions: [
        ['promote', 3],
        ['promote-when-dead', 3],
      ],
    },
    caughtAt: 38,
  },
  {
    name: 'segment-names-not-synced',
    bug: 'unsynced-directory',
    story: 'the directory of the log is not synced after a new segment got its name',
    edits: [
      { file: 'storage/wal/wal.ts', from: '      await disk.syncDirectory(this.directory);\n', to: '' },
    ],
    caughtAt: 6,
  },
  {
    name: 'marks-ignored',
    bug: 'torn-tail-misjudged',
    story: 'damage in what was durable is taken for a torn tail, and cut off',
    edits: [
      {
        file: 'storage/wal/wal-recovery.ts',
        from: 'if (mark.durable.lsn > lsn) { refuse(',
        to: 'if (mark.durable.lsn < 0) { refuse(',
      },
    ],
    plan: {
      ...POWER_CUTS,
      faults: [
        ['bit-rot', 3],
        ['power-cut', 1],
      ],
      checkpointOperations: 1_000_000,
      checkpointIntervalMs: 1_000_000,
    },
    caughtAt: 1,
  },
  {
    name: 'torn-tails-refused',
    bug: 'torn-tail-misjudged',
    story: 'a write group that was torn by a crash is taken for damage',
    edits: [
      {
        file: 'storage/wal/wal-recovery.ts',
        from: "if (!bad.isLast) refuse('another segment follows');",
        to: "refuse('nothing is ever dropped');",
      },
    ],
    plan: POWER_CUTS,
    caughtAt: 2,
  },
  {
    name: 'torn-tails-take-more-with-them',
    bug: 'torn-tail-misjudged',
    story: 'the group before a torn one is cut off with it',
    edits: [
      {
        file: 'storage/wal/wal-recovery.ts',
        from: '        await refuseUnlessTorn(options, { segment, file, reader, isLast });\n',
        to: `        await refuseUnlessTorn(options, { segment, file, reader, isLast });
        if (lastGroupOffset > SEGMENT_HEADER_BYTES) {
          const shorter = new SegmentReader(file, segment, { point: segment.header.before, offset: SEGMENT_HEADER_BYTES }, lastGroupOffset);
          while ((await shorter.next()) !== undefined);
          await file.truncate(lastGroupOffset);
          return recoverLog(options);
        }
`,
      },
    ],
    plan: POWER_CUTS,
    caughtAt: 1,
  },
  {
    name: 'lengths-believed',
    bug: 'unchecked-length',
    story: 'the length of a frame is believed before its header is known to be whole, and without a bound',
    edits: [
      {
        file: 'storage/wal/frame.ts',
        from: 'if (source.readUInt32LE(offset + CHECKED_BYTES) !== checksum) return undefined;',
        to: 'void checksum;',
      },
      {
        file: 'storage/wal/frame.ts',
        from: '    header.payloadBytes <= LIMITS.framePayloadBytesMax &&',
        to: '',
      },
    ],
    plan: FLIPPED_BITS,
    caughtAt: 192,
  },
  {
    name: 'rows-do-not-come-with-their-position',
    bug: 'non-atomic-apply',
    story: 'a transaction of the store moves the applied position, and leaves a row out',
    environment: {
      wrapStore: (store) => {
        store.losesRows = true;
        return store;
      },
    },
    caughtAt: 1,
  },
  {
    name: 'rows-parted-from-their-position',
    bug: 'non-atomic-apply',
    story: 'the store commits the position of a transaction before its rows, and a crash comes between',
    environment: {
      wrapStore: (store) => {
        store.partsTransactions = true;
        return store;
      },
    },
    caughtAt: 33,
  },
  {
    name: 'log-deleted-before-the-table-is-durable',
    bug: 'premature-log-removal',
    story: 'the log is cut at a checkpoint that has not made the table durable',
    environment: { wrapStore: (store) => withoutCheckpoints(store) },
    caughtAt: 17,
  },
  {
    name: 'log-removed-above-the-checkpoint',
    bug: 'premature-log-removal',
    story: 'retention removes segments that the table has not made durable',
    edits: [
      {
        file: 'storage/wal/retention.ts',
        from: 'if (segment.lastLsn > state.checkpointedLsn) break;',
        to: '',
      },
    ],
    plan: {
      ...TIGHT_LOG,
      thinkMs: 2_000,
      clientCount: 4,
      checkpointOperations: 1_000_000,
      checkpointIntervalMs: 1_000_000,
      faults: [['power-cut', 1]],
      faultMs: 40_000,
      faultsMin: 4,
      actions: [['promote-when-dead', 1]],
    },
    caughtAt: 2,
  },
  {
    name: 'lagging-replica-promoted',
    bug: 'stale-promotion',
    story: 'a failover does not look whether somebody is further',
    edits: [
      {
        file: 'cluster/promotion/promotion-plan.ts',
        from: '  if (better !== undefined) {\n',
        to: '  if (better !== undefined && own.history.current === undefined) {\n',
      },
      {
        file: 'cluster/promotion/promotion-plan.ts',
        from: '  if (announcedLsn > own.end.lsn) {\n',
        to: '  if (announcedLsn > own.end.lsn && own.history.current === undefined) {\n',
      },
      PROMOTES_WITHOUT_CONTACT,
    ],
    plan: {
      ...SPLITS,
      nodeCount: 4,
      faults: [
        ['long-outage', 3],
        ['isolate', 3],
        ['freeze', 2],
      ],
      actions: [
        ['promote-when-dead', 1],
        ['promote', 1],
      ],
    },
    caughtAt: 40,
  },
  {
    name: 'silent-members-do-not-count',
    bug: 'stale-promotion',
    story: 'a replica is promoted though another one, which may hold more, can not be asked',
    edits: [
      {
        file: 'cluster/promotion/promotion-plan.ts',
        from: 'if (silent.length > 0 && !isForgotten) {',
        to: 'if (silent.length < 0 && !isForgotten) {',
      },
    ],
    plan: {
      ...SPLITS,
      nodeCount: 4,
      faults: [
        ['long-outage', 3],
        ['isolate', 3],
        ['freeze', 2],
      ],
      actions: [
        ['promote-when-dead', 1],
        ['promote', 1],
      ],
    },
    caughtAt: 20,
  },
  {
    name: 'uncounted-loss-accepted-by-a-number',
    bug: 'stale-promotion',
    story: 'a promotion that may give up 0 operations goes past a replica that can not be asked',
    edits: [
      {
        file: 'cluster/promotion/promotion-plan.ts',
        from: "(acceptLoss !== null && loss !== 'unknown' && loss <= acceptLoss)",
        to: "(acceptLoss !== null && (loss === 'unknown' || loss <= acceptLoss))",
      },
    ],
    plan: {
      ...SPLITS,
      nodeCount: 4,
      faults: [
        ['long-outage', 3],
        ['isolate', 3],
        ['freeze', 2],
      ],
      faultMs: 2_000,
      actions: [
        ['force', 3],
        ['promote-when-dead', 1],
      ],
      actionMs: 2_000,
    },
    caughtAt: 12,
  },
  {
    name: 'writes-after-the-end-of-the-epoch',
    bug: 'split-brain',
    story: 'a primary that has handed over goes on taking writes',
    edits: [
      {
        file: 'cluster/role-machine.ts',
        from: "    'epoch-ended': { to: 'handed-over', effects: [] },\n",
        to: "    'epoch-ended': PRIMARY,\n",
      },
      {
        file: 'storage/wal/history-check.ts',
        from: "  if (ended !== undefined && control?.kind !== 'epoch-begin') {\n",
        to: '  if (ended !== undefined && firstLsn < 0) {\n',
      },
    ],
    caughtAt: 18,
  },
  {
    name: 'fencing-ignored',
    bug: 'split-brain',
    story: 'a primary that was told of a later epoch goes on acknowledging',
    edits: [
      {
        file: 'cluster/promotion/promotion-coordinator.ts',
        from: '    const verdict = judgePeer(own, peer);\n    const who',
        to: '    const verdict = judgePeer(own, { ...peer, clusterId: null });\n    const who',
      },
    ],
    // The two primaries poll each other without a pause. On a slow network, that takes few requests.
    plan: {
      networkMs: 50,
      nodeCount: 2,
      clientCount: 2,
      batchShare: 0,
      operations: 100,
      calmOperations: 5,
      faults: [['isolate', 1]],
      actions: [['force', 1]],
    },
    mayNeverQuiesce: true,
    caughtAt: 3,
  },
  {
    name: 'no-control-loop-after-an-early-fence',
    bug: 'needless-outage',
    story: 'a node that is fenced during its start never looks for the primary',
    edits: [
      {
        file: 'node/node.ts',
        from: "if (this.#state === 'starting') await this.#takeFirstRole();",
        to: "if (this.#state !== 'starting') return; await this.#takeFirstRole();",
      },
    ],
    plan: { slowStarts: 0.6 },
    mayNeverQuiesce: true,
    caughtAt: 5,
  },
  {
    name: 'promised-replicas-go-on-following',
    bug: 'split-brain',
    story: 'a replica that has promised itself goes on following and confirming',
    edits: [
      {
        file: 'cluster/promotion/promotion-requests.ts',
        from: '      await this.shared.following.pause();\n      return peerAnswer(',
        to: '      \n      return peerAnswer(',
      },
    ],
    plan: {
      ...SPLITS,
      faults: [
        ['partition', 4],
        ['one-way', 2],
        ['cut', 4],
        ['kill', 2],
      ],
      actions: [['promote', 1]],
    },
    caughtAt: 293,
  },
  {
    name: 'histories-not-compared',
    bug: 'divergent-suffix',
    story: 'neither a follower nor its upstream compares histories: whose LSN is not above is let in',
    edits: [
      {
        file: 'cluster/following/following-plan.ts',
        from: '    const forkLsn = sharedWith(own, primary);',
        to: '    const forkLsn = own.end.lsn;',
      },
      {
        file: 'cluster/replication/handshake.ts',
        from: '  if (claim.epochId !== undefined) {\n',
        to: '  if (claim.epochId === "never") {\n',
      },
      {
        file: 'cluster/replication/wal-request.ts',
        from: '    if (chain === undefined || chain === point.chain) return;\n',
        to: '    if (chain === undefined || afterLsn >= 0) return;\n    void point;\n',
      },
      {
        file: 'storage/wal/wal.ts',
        from: 'if (chain !== header.chain) { throw',
        to: 'if (chain < 0) { throw',
      },
      {
        file: 'storage/wal/history-check.ts',
        from: '    if (current?.number === frame.epochNumber) return history;\n',
        to: '    if (firstLsn > 0) return history;\n',
      },
      {
        file: 'storage/wal/history-check.ts',
        from: '  if (!continues || !isAtEnd) {\n',
        to: '  if (!continues && !isAtEnd && firstLsn < 0) {\n',
      },
    ],
    caughtAt: 100,
  },
  {
    name: 'nothing-set-aside',
    bug: 'divergent-suffix',
    story: 'a former primary that rejoins writes a salvage file without its operations',
    edits: [
      {
        file: 'cluster/salvage/salvage-writer.ts',
        from: 'for await (const batch of wal.readBatches(afterLsn)) {',
        to: 'for await (const batch of wal.readBatches(wal.end.lsn)) {',
      },
    ],
    caughtAt: 40,
  },
  {
    name: 'epoch-ids-from-numbers',
    bug: 'duplicate-epoch',
    story: 'two nodes mint the same epoch, id and all',
    edits: [
      {
        file: 'cluster/promotion/promotion.ts',
        from: 'epoch: { number, id: randomId(this.shared.environment.random) }',
        to: "epoch: { number, id: number.toString(16).padStart(4, '0').padEnd(32, 'e') }",
      },
    ],
    plan: {
      ...SPLITS,
      nodeCount: 4,
      faults: [['isolate', 1]],
      actions: [
        ['force', 3],
        ['promote', 1],
      ],
    },
    caughtAt: 29,
  },
  {
    name: 'fork-from-watermarks',
    bug: 'truncation-at-watermark',
    story:
      'a former primary sets aside what is above the end of the other log, ' +
      'not what lies after the fork of the histories',
    edits: [
      {
        file: 'cluster/promotion/primary-search.ts',
        from: 'await this.shared.replacement.setAside(forkLsn, primary);',
        to: 'await this.shared.replacement.setAside(Math.min(end.lsn, primary.end.lsn), primary);',
      },
      {
        file: 'cluster/bootstrap/bootstrap.ts',
        from: '    const endLsn = own.salvagedAfterLsn ?? own.end.lsn;',
        to: '    const endLsn = own.salvagedAfterLsn === null ? own.end.lsn : 0;',
      },
      {
        file: 'cluster/bootstrap/bootstrap.ts',
        from: '      ...(own?.salvagedAfterLsn != null && { min:',
        to: '      ...(own === null && { min:',
      },
    ],
    caughtAt: 66,
  },
  {
    name: 'empty-node-founds-a-cluster',
    bug: 'empty-primary',
    story: 'a node whose disk is empty does not join the cluster of its peers, but founds a second one',
    edits: [
      {
        file: 'node/startup/recovery.ts',
        from: "      case 'ask-peers':\n",
        to: "      case 'ask-peers':\n        if (identity.nodeId !== '') return this.#found();\n",
      },
    ],
    caughtAt: 31,
  },
  {
    name: 'gaps-passed-over',
    bug: 'retention-race',
    story: 'a reader that retention has overtaken goes on behind the gap, and who follows it does not look',
    edits: [
      {
        file: 'storage/wal/wal-cursor.ts',
        from: '    if (next.header.before.lsn !== this.#point.lsn) {',
        to: '    this.#point = next.header.before; if (next === null) {',
      },
      {
        file: 'storage/wal/wal.ts',
        from: '  if (header.firstLsn !== before.lsn + 1) {',
        to: '  if (header.firstLsn < 0) {',
      },
      { file: 'storage/wal/wal.ts', from: '  if (chain !== header.chain) {', to: '  if (chain < 0) {' },
    ],
    plan: {
      ...TIGHT_LOG,
      clientCount: 8,
      thinkMs: 5,
      valueBytes: 300,
      networkMs: 5,
      checkpointOperations: 5,
      checkpointIntervalMs: 200,
      faults: [
        ['slow-network', 3],
        ['freeze', 2],
        ['bad-network', 1],
      ],
      actions: [['promote-when-dead', 1]],
    },
    caughtAt: 21,
  },
  {
    name: 'frames-taken-twice',
    bug: 'duplicate-apply',
    story:
      'a replica connects again from before its last group, and appends whatever comes as if it were new',
    edits: [
      {
        file: 'cluster/replication/stream-session.ts',
        from: '        await sink.commit(group.frames, this.#ackBound, group.primarySync);\n',
        to: '        await sink.commit(group.frames, this.#ackBound, group.primarySync);\n        this.#options.rewound = group.frames[0].header.firstLsn - 1;\n',
      },
      {
        file: 'cluster/replication/log-receiver.ts',
        from: '{ after: String(sink.end.lsn) }',
        to: '{ after: String(this.#options.rewound ?? sink.end.lsn) }',
      },
      {
        file: 'cluster/replication/wal-request.ts',
        from: '    if (chain === undefined || chain === point.chain) return;',
        to: '    if (chain !== null) return;',
      },
      {
        file: 'storage/wal/wal.ts',
        from: "      if (source.type === 'operations') {\n        ({ wallMs, operationCount } = source);\n        epochNumber = source.epoch.number;\n",
        to: "      if (source.type === 'frame') source = { ...source.header, type: 'operations', epoch: { number: source.header.epochNumber }, payloads: [source.bytes.subarray(FRAME_HEADER_BYTES)], control: source.control };\n      if (source.type === 'operations') {\n        ({ wallMs, operationCount } = source);\n        epochNumber = source.epoch.number;\n",
      },
      {
        file: 'storage/wal/wal.ts',
        from: '    for (const source of sources) {\n      const firstLsn',
        to: '    for (let source of sources) {\n      const firstLsn',
      },
    ],
    plan: { nodeCount: 2, faults: [['cut', 1]], faultMs: 2_000, actions: [['promote', 1]], actionMs: 1_500 },
    caughtAt: 2,
  },
  {
    name: 'received-frames-not-checked',
    bug: 'duplicate-apply',
    story: 'a replica appends whatever arrives, without comparing LSN and chain with its own end',
    edits: [
      {
        file: 'storage/wal/wal.ts',
        from: '  if (header.firstLsn !== before.lsn + 1) {',
        to: '  if (header.firstLsn < 0) {',
      },
      { file: 'storage/wal/wal.ts', from: '  if (chain !== header.chain) {', to: '  if (chain < 0) {' },
    ],
    plan: FLIPPED_BITS,
    caughtAt: 7,
  },
  {
    name: 'old-confirmation-counts',
    bug: 'assumed-confirmation',
    story: 'a replaced primary says that a key is missing, because a replica once confirmed its log',
    edits: [
      {
        file: 'services/write-admission.ts',
        from: 'acknowledgements.stillReached(',
        to: 'acknowledgements.reached(',
      },
    ],
    plan: { hasIdleFailover: true, operations: 20, faults: [], actions: [] },
    caughtAt: 2,
  },
  {
    name: 'late-confirmation-counts',
    bug: 'assumed-confirmation',
    story: 'a write that nobody confirmed in time is answered as if they had',
    edits: [
      {
        file: 'write/acknowledgements.ts',
        from: '    for (const waiter of late) waiter.onLate();\n',
        to: '    for (const waiter of late) waiter.onReached(1);\n',
      },
    ],
    plan: {
      ...SPLITS,
      faults: [
        ['isolate', 3],
        ['long-outage', 2],
        ['kill', 1],
      ],
      actions: [
        ['promote', 2],
        ['promote-when-dead', 1],
      ],
    },
    caughtAt: 114,
  },
  {
    name: 'min-ignored',
    bug: 'assumed-confirmation',
    story: 'a read with min does not wait for the position that it names',
    edits: [
      {
        file: 'services/read-service.ts',
        from: '    await this.#awaited.until(position, aborting).finally(deadline.cancel);',
        to: '    await Promise.resolve().finally(deadline.cancel);',
      },
    ],
    caughtAt: 5,
  },
  {
    name: 'reads-show-what-is-not-durable',
    bug: 'assumed-confirmation',
    story: 'a write can be read before its sync has ended, and is gone after a power cut',
    edits: [
      {
        file: 'storage/wal/wal.ts',
        from: '    await this.#activeFile!.append(segment.sizeBytes, group.bytes);',
        to: '    this.durably = this.#activeFile.append(segment.sizeBytes, group.bytes).catch(async (error) => { throw await this.#failedWrite(error); }); this.durably.catch(() => {});',
      },
      {
        file: 'storage/committer.ts',
        from: '      table.show(batches, indexed);',
        to: '      table.show(batches, indexed); await this.#options.wal.durably;',
      },
    ],
    caughtAt: 6,
  },
  {
    name: 'refusals-do-not-wait',
    bug: 'assumed-confirmation',
    story: 'a 404 that rests on a delete of the same group is answered before that delete is durable',
    edits: [
      {
        file: 'write/queued-operations.ts',
        from: 'return isAffected ? group.endLsn : group.afterLsn;',
        to: 'return group.afterLsn;',
      },
    ],
    plan: {
      ...POWER_CUTS,
      nodeCount: 2,
      keyCount: 2,
      deleteShare: 0.25,
      acks: [['local', 1]],
      operations: 900,
      diskMs: 20,
      thinkMs: 50,
      faultMs: 250,
    },
    caughtAt: 56,
  },
  {
    name: 'batches-in-several-frames',
    bug: 'partial-batch',
    story:
      'each operation of a batch is a frame of its own, so that a crash or a failover can come between them',
    edits: [
      {
        file: 'write/write-group.ts',
        from: 'const frame = this.#frameFor(isBatch, operationCount);',
        to: `const operations = isBatch && recordPayload === undefined ? operationsOf(decision) : [];
        for (const operation of operations) this.frames.push({ isBatch, payloads: [encodeOperations([operation])], operationCount: 1 });
        const frame = operations.length > 0 ? { payloads: [], operationCount: 0 } : this.#frameFor(isBatch, operationCount);`,
      },
    ],
    caughtAt: 1,
  },
  {
    name: 'batches-in-several-groups',
    bug: 'partial-batch',
    story:
      'the rest of a batch is written when its first operation is durable: ' +
      'a crash or a failover comes between them',
    edits: [
      {
        file: 'write/group-commit.ts',
        from: 'if (commit.isBatch) this.#checkBatch(entry);',
        to: `const { operations = [], awaitsSync } = commit;
        if (operations.length > 1 && entry instanceof QueuedPuts) {
          const write = (part) => new Promise((onResult, onFailed) => this.execute({ kind: 'operations', operations: part, isBatch: true, awaitsSync, onResult, onFailed }));
          const written = async () => {
            const first = await write(operations.slice(0, 1));
            const rest = await write(operations.slice(1));
            return first.outcome === 'written' ? { ...rest, lsns: [...first.lsns, ...rest.lsns] } : { ...rest, isWritten: [...first.isWritten, ...rest.isWritten] };
          };
          written().then(commit.onResult, () => commit.onFailed(new ShiplogError('outcome-unknown', 'a part of it may be written')));
          return;
        }`,
      },
    ],
    plan: { ...POWER_CUTS, valueBytes: 40, batchShare: 1 },
    caughtAt: 1,
  },
  {
    name: 'batches-share-frames',
    bug: 'partial-batch',
    story: 'a batch gets into the frame of the writes before it, and is not a step of its own',
    edits: [
      {
        file: 'write/write-group.ts',
        from: 'last !== undefined && !last.isBatch && !isBatch;',
        to: 'last !== undefined && !last.isBatch;',
      },
    ],
    caughtAt: 1,
  },
  {
    name: 'only-the-first-condition-counts',
    bug: 'partial-batch',
    story: 'a batch is written if the condition of its first operation holds, whatever becomes of the others',
    edits: [
      {
        file: 'write/queued-operations.ts',
        from: 'if (condition === undefined) continue;',
        to: 'if (condition === undefined || index > 0) continue;',
      },
    ],
    caughtAt: 1,
  },
  {
    name: 'conditions-judged-one-by-one',
    bug: 'partial-batch',
    story:
      'a condition is judged by what the operations of the batch before it have done, ' +
      'not by the state before the batch',
    edits: [
      {
        file: 'write/queued-operations.ts',
        from: 'const currentLsn = group.get(operation.key)?.lsn ?? null;',
        to: `const earlier = this.commit.operations.slice(0, index).findLast((each) => each.operation.key === operation.key)?.operation;
        const currentLsn = earlier === undefined ? (group.get(operation.key)?.lsn ?? null) : earlier.kind === 'put' ? group.afterLsn : null;`,
      },
    ],
    caughtAt: 3,
  },
  {
    name: 'written-up-to-the-condition-that-fails',
    bug: 'partial-batch',
    story: 'of a batch that is refused, the operations before the condition that does not hold are written',
    edits: [
      {
        file: 'write/queued-operations.ts',
        from: 'if (condition(currentLsn, group.unsyncedWriteOf(operation.key) !== undefined)) continue;',
        to: `if (condition(currentLsn, group.unsyncedWriteOf(operation.key) !== undefined)) continue;
        const operations = this.commit.operations.slice(0, index).map((each) => each.operation).filter(({ kind }) => kind === 'put');
        if (operations.length > 0) return { outcome: { outcome: 'precondition-failed', index, currentLsn, endLsn: this.#dependsOnLsn(group) }, payload: encodeOperations(operations), operationCount: operations.length, operations };`,
      },
    ],
    caughtAt: 1,
  },
  {
    name: 'scanned-row-hides-a-pending-write',
    bug: 'stale-cache',
    story: "a scan fills the row cache with SQLite's row, although a newer write is pending",
    edits: [
      {
        file: 'storage/table/cache/cache-fill.ts',
        from: '      if (this.#table.isPending(bytes, put.keyStart, put.valueStart, hash)) continue;\n',
        to: '',
      },
    ],
    caughtAt: 2,
  },
  {
    name: 'batches-shown-in-part',
    bug: 'partial-batch',
    story: 'reads show a batch one operation after the other',
    edits: [
      {
        file: 'storage/committer.ts',
        from: '      table.show(batches, indexed);',
        to: '      await table.show(batches, indexed);',
      },
      {
        file: 'storage/table/visible-table.ts',
        from: '  show(batches: readonly Batch[], indexed?: readonly PendingRows[]): void {',
        to: '  async show(batches: readonly Batch[], indexed?: readonly PendingRows[]): Promise<void> {',
      },
      {
        file: 'storage/table/visible-table.ts',
        from: '    this.visible.advance(batches.at(-1)!.lastLsn);\n',
        to: '    for (let { lsn } = this.visible; lsn < batches.at(-1)!.lastLsn; lsn += 1) {\n      this.visible.advance(lsn + 1);\n      await new Promise((resolve) => this.#options.clock.setTimer(1, resolve));\n    }\n',
      },
      {
        file: 'storage/table/visible-table.ts',
        from: '    if (cached !== undefined) return',
        to: '    if (cached != null && cached.lsn <= this.visible.lsn) return',
      },
      {
        file: 'storage/table/visible-table.ts',
        from: '      if (row !== undefined) return row;\n',
        to: '      if (row !== undefined && (row === null || row.lsn <= this.visible.lsn)) return row;\n',
      },
    ],
    caughtAt: 2,
  },
  {
    name: 'time-jumps-with-the-clock',
    bug: 'wrong-expiry',
    story: 'the time by which keys expire jumps where the clock of the primary is set',
    edits: [
      {
        file: 'storage/table/expiry/cluster-time.ts',
        from: 'Math.min(Math.abs(missingMs), CORRECTION_RATE * elapsedMs)',
        to: 'Math.max(Math.abs(missingMs), CORRECTION_RATE * 0)',
      },
    ],
    plan: { ...EXPIRING_KEYS, operations: FEW },
    caughtAt: 1,
  },
  {
    name: 'replicas-judge-by-their-own-clocks',
    bug: 'wrong-expiry',
    story: 'a replica hides keys by its own clock instead of the time of the primary',
    edits: [
      {
        file: 'storage/table/expiry/cluster-time.ts',
        from: '    return Math.floor(this.#ms);',
        to: '    return this.#options.leads() ? Math.floor(this.#ms) : this.#options.clock.wallMs();',
      },
    ],
    plan: { ...EXPIRING_KEYS, operations: FEW },
    caughtAt: 1,
  },
  {
    name: 'live-keys-deleted-with-expired-ones',
    bug: 'wrong-expiry',
    story: 'a key that had expired is deleted though it was written anew meanwhile',
    edits: [
      {
        file: 'write/background/expirer.ts',
        from: '!table.hasChanged(key, foundAtLsn)',
        to: 'true',
      },
    ],
    plan: { ...EXPIRING_KEYS, operations: FEW, thinkMs: 20 },
    caughtAt: 5,
  },
  {
    name: 'counts-from-what-is-visible',
    bug: 'lost-update',
    story:
      'of several increments in one group, each counts from what reads show, and not from the one before it',
    edits: [
      {
        file: 'write/queued-operations.ts',
        from: 'derive(requested, present, nowMs)',
        to: 'derive(requested, this.commit.isBatch ? present : () => group.table.get(key), nowMs)',
      },
      {
        file: 'write/write-group.ts',
        from: 'nowMs(): number {',
        to: 'get table() { return this.#options.table; } nowMs(): number {',
      },
    ],
    plan: COUNTING,
    caughtAt: 1,
  },
  {
    name: 'repeats-are-carried-out',
    bug: 'repeated-request',
    story: 'nobody looks whether a request with an idempotency key has come before',
    edits: [
      {
        file: 'write/write-group.ts',
        from: 'if (record !== undefined) return record;',
        to: 'if (record?.lsn === 0) return record;',
      },
    ],
    plan: COUNTING,
    caughtAt: 1,
  },
  {
    name: 'first-answers-only-in-memory',
    bug: 'repeated-request',
    story: 'a node knows the first answers only until the table has them, and none after a restart',
    edits: [
      {
        file: 'storage/table/visible-table.ts',
        from: '    return this.#options.store.idempotencyRecordOf(id);\n',
        to: '    return undefined;\n',
      },
    ],
    plan: COUNTING,
    caughtAt: 1,
  },
  {
    name: 'pages-of-what-is-stored',
    bug: 'inconsistent-listing',
    story: 'a page shows what the table has by then, not what reads show',
    edits: [
      {
        file: 'services/keys/key-listing.ts',
        from: 'if (table.applied.lsn >= overlay.lsn) return scan(rangeNow());',
        to: 'if (table.applied.lsn >= 0) return scan(rangeNow());',
      },
    ],
    plan: { ...LISTED_KEYS, operations: FEW },
    caughtAt: 1,
  },
  {
    name: 'pages-begin-with-the-last-key',
    bug: 'inconsistent-listing',
    story: 'a page begins with the key that the page before has ended with',
    edits: [{ file: 'protocol/key-range.ts', from: 'Buffer.from(`${after}\\0`)', to: 'Buffer.from(after)' }],
    plan: { ...LISTED_KEYS, operations: 300 },
    caughtAt: 1,
  },
  {
    name: 'lease-counted-from-its-arrival',
    bug: 'stale-node',
    story: 'a replica counts its lease from when it came, not from when it asked',
    edits: [
      {
        file: 'cluster/read-leases/step-lease.ts',
        from: 'this.#pending = { start, lsn };',
        to: 'this.#pending = { start: startNow(this.#clock), lsn };',
      },
    ],
    plan: { ...IN_STEP, operations: FEW, networkMs: 40, actions: [['rejoin', 1]] },
    caughtAt: 10,
  },
  {
    name: 'lease-not-waited-for',
    bug: 'stale-node',
    story: 'writes wait for a replica that is silent until half of its lease is over',
    edits: [
      {
        file: 'cluster/read-leases/step-lease.ts',
        from: 'const endMs = this.#clock.monotonicMs() + leaseMs * (1 + DRIFT_MAX);',
        to: 'const endMs = this.#clock.monotonicMs() + leaseMs / 2;',
      },
    ],
    plan: { ...IN_STEP, operations: FEW },
    caughtAt: 3,
  },
  {
    name: 'lease-without-its-position',
    bug: 'stale-node',
    story: 'a replica is in step before it shows what was answered before its lease',
    edits: [
      {
        file: 'cluster/read-leases/step-lease.ts',
        from: '|| visibleLsn < this.#pending.lsn',
        to: '|| visibleLsn < 0',
      },
    ],
    plan: { ...IN_STEP, operations: FEW },
    caughtAt: 1,
  },
  {
    name: 'cut-off-primary-is-sure',
    bug: 'stale-node',
    story: 'a primary that hears of no replica shows what it has as if nobody had taken its place',
    edits: [
      {
        file: 'cluster/read-leases/lease-granter.ts',
        from: 'return this.#options.members.all.length <= 1 || this.#leases.isFollowed;',
        to: 'return true;',
      },
    ],
    plan: {
      ...IN_STEP,
      operations: FEW,
      faults: [
        ['isolate', 4],
        ['freeze', 1],
      ],
      actions: [['promote-when-dead', 1]],
    },
    caughtAt: 27,
  },
  {
    name: 'reads-do-not-wait',
    bug: 'stale-node',
    story: 'a read shows a write that other nodes in step may not show yet',
    edits: [
      {
        file: 'cluster/read-leases/leased-reads.ts',
        from: 'return dependsOnLsn <= minAppliedLsn || ',
        to: 'return dependsOnLsn >= 0 || ',
      },
    ],
    plan: { ...IN_STEP, operations: FEW },
    caughtAt: 1,
  },
  {
    name: 'plain-read-does-not-ask',
    bug: 'stale-node',
    story: 'a replica that is not in step answers a plain read with a warning',
    edits: [
      {
        file: 'cluster/read-leases/leased-reads.ts',
        from: 'return leases === undefined ||',
        to: 'if (leases === undefined) return false; return',
      },
    ],
    plan: { ...IN_STEP, operations: FEW },
    caughtAt: 1,
  },
  {
    name: 'read-index-reused',
    bug: 'stale-node',
    story: 'a read relies on a position that the primary named before the read began',
    edits: [
      {
        file: 'services/freshness/current-reads.ts',
        from: 'answer.question > earlierQuestions',
        to: 'answer.question >= earlierQuestions',
      },
    ],
    plan: { ...IN_STEP, operations: FEW },
    caughtAt: 1,
  },
  {
    name: 'watch-starts-beyond-what-is-visible',
    bug: 'inconsistent-watch',
    story: 'a watcher starts behind batches that its first rows do not show',
    edits: [
      {
        file: 'services/watch/watches.ts',
        from: 'await this.#reads.untilApplied(engine.visibleLsn, LIMITS.requestWaitMsMax);',
        to: ';',
      },
      {
        file: 'services/watch/watches.ts',
        from: '? engine.table.applied.lsn :',
        to: '? engine.wal.end.lsn :',
      },
    ],
    plan: { ...WATCHED_KEYS, operations: 200 },
    caughtAt: 1,
  },
  {
    name: 'batch-cut-in-two',
    bug: 'inconsistent-watch',
    story: 'a watcher is told a position in the middle of a batch',
    edits: [
      {
        file: 'services/watch/watcher.ts',
        from: '      piece.events.push(last);',
        to: '      piece.events.push(last); if (this.#firstLsn === undefined) last.position = history().positionOf(lsn);',
      },
    ],
    plan: { ...WATCHED_KEYS, operations: 200 },
    caughtAt: 1,
  },
  {
    name: 'compaction-unnoticed',
    bug: 'inconsistent-watch',
    story: 'a watcher goes on where the log begins by now',
    edits: [
      {
        file: 'services/watch/batch-reader.ts',
        from: 'if (afterLsn >= start.lsn) return;',
        to: 'if (afterLsn >= 0) return;',
      },
    ],
    plan: { ...WATCHED_KEYS, operations: 200 },
    caughtAt: 48,
  },
  ...FAILOVER_MUTANTS,
  ...DRILL_MUTANTS,
  ...EARLY_MUTANTS,
  ...CACHE_LEASE_MUTANTS,
  ...RESERVATION_MUTANTS,
  ...FILL_MUTANTS,
  ...FRESHNESS_MUTANTS,
  ...ARCHIVE_MUTANTS,
];

/** Says that everything applied is durable, and does nothing for it. */
function withoutCheckpoints(store: MemoryStore): Store {
  return changed(store, {
    checkpoint: () => Promise.resolve({ lsn: store.applied.lsn, chain: store.applied.chain }),
  });
}

function changed(store: MemoryStore, changes: Partial<Store>): Store {
  return new Proxy(store, {
    get: (target, name) => {
      if (Object.hasOwn(changes, name)) return Reflect.get(changes, name) as unknown;
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === 'function' ? (value as () => unknown).bind(target) : value;
    },
  });
}

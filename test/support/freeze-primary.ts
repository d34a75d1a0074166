/** Lets a test end the primary of a real pair at a moment at which its replica is sure to take over. */
import { DirectoryStore } from '../../lib/arbiter/stores/directory-store.ts';
import { type LeaderRecord, parseLeaderRecord } from '../../lib/cluster/record/leader-record.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import type { NodeStatus } from '../../lib/protocol/status-document.ts';
import { eventually, pause } from './cluster.ts';

const RETRY_MS = 500;
const READ_TIMEOUT_MS = 30_000;

export interface ArbitratedPair {
  readonly primary: { signal(signal: NodeJS.Signals): void };
  readonly replica: { status(): Promise<NodeStatus> };
  readonly arbiterDirectory: string;
}

/**
 * Leaves the primary frozen, with a replica that can take over. On a busy machine, the primary drops the
 * replica from the holders now and then. So only a check while the primary is frozen stays true.
 */
export async function freezePrimary({ primary, replica, arbiterDirectory }: ArbitratedPair): Promise<void> {
  const store = new DirectoryStore(createRealEnvironment(), arbiterDirectory);
  await eventually(async () => {
    primary.signal('SIGSTOP');
    const entry = await store.get('record', AbortSignal.timeout(READ_TIMEOUT_MS));
    const { holders, pause: recordedPause } = parseLeaderRecord(entry!.text!) as LeaderRecord;
    const { nodeId, state, failover } = await replica.status();
    if (state === 'primary') return true;
    if (holders.includes(nodeId) && !recordedPause.isPaused && failover!.isPossible) return true;
    primary.signal('SIGCONT');
    await pause(RETRY_MS);
    return false;
  });
}

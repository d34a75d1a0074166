/** Supplies the services in data/ with the facts that they need about this node. */
import type { Transport } from '../env/network/transport.ts';
import type { DataHost } from '../data/data-services.ts';
import type { NodeCore } from './node-core.ts';

/** @param clientTransport adds no token of this node, because forwarded writes carry their client's token. */
export function dataHostOf(core: NodeCore, clientTransport: Transport): DataHost {
  const { environment, logger, advertiseUrl, replicaWrites } = core.options;
  return {
    clock: environment.clock,
    logger,
    clientTransport,
    peerTransport: environment.transport,
    ownUrl: advertiseUrl,
    replicaWrites,
    settings: () => core.live,
    nodeId: () => core.nodeId,

    state: () => core.state,
    changes: core.changes,
    notReady: () => core.notReady(),
    fail: (error) => core.fail(error),

    engine: () => core.engine,
    readableEngine: () => core.readableEngine(),
    target: () => core.generation,
    ackPolicy: core.acknowledgements,
    requireSupport: (kind) => core.generation?.downstream?.knownWrites.admit(kind),

    members: () => core.members.all,
    upstreamUrl: () => core.upstreamUrl,
    upstreamStatus: () => core.upstream.status,

    triggers: [core.everywhere, core.changes],
    isInStep: () => core.isInStep,
    minAppliedLsn: () => core.minAppliedLsn,
  };
}

import { autoFailoverPair, autoFailoverTrio } from './auto-failover.ts';
import { bitFlips } from './bit-flips.ts';
import { chaos, chaosAckStep } from './chaos.ts';
import { clock } from './clock-jump.ts';
import { damage } from './damage.ts';
import { diskFull } from './disk-full.ts';
import { earlyStreaming } from '../early/early-rows.ts';
import { endurance } from './endurance.ts';
import { failoverAck1 } from './failover-ack-1.ts';
import { failoverAckLocal } from './failover-ack-local.ts';
import { failoverAckStep } from './failover-ack-step.ts';
import { fuzz } from './fuzz.ts';
import { gateway } from '../gateway/gateway.ts';
import { inTurn } from './in-turn.ts';
import { ioError } from './io-error.ts';
import { killPrimary } from './kill-primary.ts';
import { killRecovery } from './kill-recovery.ts';
import { killReplica } from './kill-replica.ts';
import { longAbsence } from './long-absence.ts';
import { networkBytes } from './network-bytes.ts';
import { networkPackets } from './network-packets.ts';
import { pause } from './pause.ts';
import { powerCut, powerCutBtrfs, powerCutXfs } from './power-cut.ts';
import { powerCutSteps } from './power-cut-steps.ts';
import { readOnly } from './read-only.ts';
import type { Row } from '../runner/row.ts';
import { shortWrite } from './short-write.ts';
import { slowDisk } from './slow-disk.ts';
import { slowReader } from './slow-reader.ts';
import { switchoverStorm } from './switchover-storm.ts';
import { syncOrder } from './sync-order.ts';
import { tooManyFiles } from './too-many-files.ts';

/**
 * All rows. A new row also belongs in .github/workflows/campaigns.yml.
 */
export const ROWS: readonly Row[] = [
  inTurn,
  killPrimary,
  killReplica,
  killRecovery,
  powerCut,
  powerCutXfs,
  powerCutBtrfs,
  powerCutSteps,
  syncOrder,
  ioError,
  diskFull,
  earlyStreaming,
  shortWrite,
  readOnly,
  tooManyFiles,
  longAbsence,
  failoverAck1,
  failoverAckLocal,
  failoverAckStep,
  autoFailoverPair,
  autoFailoverTrio,
  gateway,
  switchoverStorm,
  damage,
  bitFlips,
  fuzz,
  networkPackets,
  networkBytes,
  pause,
  slowDisk,
  slowReader,
  clock,
  chaos,
  chaosAckStep,
  endurance,
];

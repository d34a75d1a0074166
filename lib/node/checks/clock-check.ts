/** The check `clock`: this machine's clock agrees with cluster time and with the other machines. */
import { readableDuration } from '../../base/readable-units.ts';
import {
  type CheckFailure,
  type CheckSource,
  triedCheck,
  untriedCheck,
} from '../../protocol/check-document.ts';
import { CLOCK_TOLERANCE_MS, CORRECTION_RATE } from '../../protocol/clock-correction.ts';
import type { ClusterTime } from '../../storage/table/expiry/cluster-time.ts';
import { describeDispute, describeLead } from '../../storage/table/expiry/time-of-day.ts';

const SET_THE_CLOCK = 'compare `date -u` on the machines, and set the wrong clock; no node needs a restart';

export function clockCheck(time: ClusterTime): CheckSource {
  return {
    checks: () => {
      const failure = failureOf(time);
      return [
        time.isKnown
          ? triedCheck('clock', failure)
          : untriedCheck('clock', "it has not received the primary's time yet"),
      ];
    },
  };
}

function failureOf({ ofDay, clockAheadMs }: ClusterTime): CheckFailure | undefined {
  const dispute = ofDay.review();
  if (dispute !== undefined) {
    return { cause: `${describeDispute(dispute)}, so ambiguous times are refused`, remedy: SET_THE_CLOCK };
  }
  const { machineAheadMs } = ofDay;
  if (Math.abs(machineAheadMs) >= CLOCK_TOLERANCE_MS) {
    return {
      cause: `the machine's clock is ${describeLead(machineAheadMs)} the cluster's`,
      remedy: SET_THE_CLOCK,
    };
  }
  if (Math.abs(clockAheadMs) < CLOCK_TOLERANCE_MS) return undefined;
  return {
    cause: `the cluster's time is ${describeLead(-clockAheadMs)} the machine's clock`,
    remedy:
      'if `date -u` is wrong, set the clock; otherwise times are translated, and the gap closes by itself in ' +
      `${readableDuration(Math.abs(clockAheadMs) / CORRECTION_RATE)}; to end it sooner, export the keys and ` +
      'import them into a new cluster',
  };
}

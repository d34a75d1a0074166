/**
 * Tries the room and the speed of this node's disk, also while nothing is written. Speed is judged by a small
 * write to a file of its own and not by commits, because load is not a fault. Time is counted in samples, so
 * that a stall of the process is not held against the disk.
 */
import { messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { readableBytes } from '../../base/readable-units.ts';
import { HEALTH_FAULTS, type HealthFault, AMPLE_SPACE_BYTES } from '../../cluster/record/fitness.ts';
import type { Environment } from '../../env/environment.ts';
import { type Check, type CheckSource, triedCheck } from '../../protocol/check-document.ts';
import { LastProbe } from '../../protocol/last-probe.ts';
import type { WriteProbe } from '../../storage/write-probe.ts';
import type { GenerationSlot } from '../generation-slot.ts';

const INTERVAL_SAMPLES = 10;
const VALID_MS = 60_000;
const SLOW_MS = 500;
/** The disk is slow after this many slow writes in a row. */
const SLOW_COUNT_MIN = 10;
const SPACE_REMEDY = 'make room on the disk, or enlarge it';
const SPEED_REMEDY = 'stop other programs that keep the disk busy, or replace the disk';

export interface DiskChecksDependencies {
  readonly environment: Pick<Environment, 'clock' | 'disk'>;
  readonly path: string;
  readonly generation: Pick<GenerationSlot, 'engine'>;
  readonly writeProbe: Pick<WriteProbe, 'write'>;
  /** Returns what the closer watch of a node with an arbiter has found. */
  readonly fault: () => HealthFault | undefined;
}

export class DiskChecks implements CheckSource {
  readonly #dependencies: DiskChecksDependencies;
  readonly #space: LastProbe;
  readonly #speed: LastProbe;
  /** The number of samples since the latest probe began. */
  #sampleCount = INTERVAL_SAMPLES;
  #isTrying = false;
  #slowCount = 0;
  #refusalCount = 0;

  constructor(dependencies: DiskChecksDependencies) {
    const { clock } = dependencies.environment;
    this.#dependencies = dependencies;
    this.#space = new LastProbe({ name: 'disk-space', clock, validMs: VALID_MS });
    this.#speed = new LastProbe({ name: 'disk-speed', clock, validMs: VALID_MS });
  }

  checks(): readonly Check[] {
    const fault = this.#dependencies.fault();
    return [
      fault === 'disk-full'
        ? triedCheck('disk-space', { cause: HEALTH_FAULTS[fault], remedy: SPACE_REMEDY })
        : this.#space.check,
      fault === 'disk-hung' || fault === 'disk-slow'
        ? triedCheck('disk-speed', { cause: HEALTH_FAULTS[fault], remedy: SPEED_REMEDY })
        : this.#speed.check,
    ];
  }

  /** Call this once a second. */
  sample(): void {
    this.#sampleCount += 1;
    const isDue = this.#sampleCount >= INTERVAL_SAMPLES;
    const isSuspect = this.#slowCount > 0 && this.#slowCount < SLOW_COUNT_MIN;
    if (this.#isTrying) {
      if (isDue) this.#speed.fail({ cause: HEALTH_FAULTS['disk-hung'], remedy: SPEED_REMEDY });
    } else if (isDue || isSuspect) {
      void this.#try();
    }
  }

  async #try(): Promise<void> {
    const failOn = (lastProbe: LastProbe) => (error: unknown) =>
      lastProbe.fail({
        cause: `its disk can't be tested: ${messageOf(error)}`,
        remedy: 'repair or replace the disk',
      });
    this.#sampleCount = 0;
    this.#isTrying = true;
    await Promise.all([
      this.#trySpace().catch(failOn(this.#space)),
      this.#trySpeed().catch(failOn(this.#speed)),
    ]);
    this.#isTrying = false;
  }

  async #trySpace(): Promise<void> {
    const { environment, path, generation } = this.#dependencies;
    const freeBytes = await environment.disk.freeBytes(path);
    const { engine } = generation;
    // A small table on a small disk needs no more room than a second copy of itself.
    const tableBytes = engine?.store.sizeBytes() ?? 0;
    const neededBytes = Math.max(AMPLE_SPACE_BYTES, Math.min(tableBytes, LIMITS.diskFreeBytesMin));
    const refusalCount = engine?.diskFullCount ?? 0;
    if (freeBytes < neededBytes) {
      const cause = `its disk has less than ${readableBytes(neededBytes)} free`;
      this.#space.fail({ cause, remedy: SPACE_REMEDY });
    } else if (refusalCount > this.#refusalCount) {
      const cause = 'its disk has refused writes for lack of space';
      this.#space.fail({ cause, remedy: 'make room on the disk, or raise its quota' });
    } else {
      this.#space.pass();
    }
    this.#refusalCount = refusalCount;
  }

  async #trySpeed(): Promise<void> {
    const { environment, writeProbe } = this.#dependencies;
    const startMs = environment.clock.monotonicMs();
    await writeProbe.write();
    if (environment.clock.monotonicMs() - startMs < SLOW_MS) {
      this.#slowCount = 0;
      return this.#speed.pass();
    }
    this.#slowCount += 1;
    if (this.#slowCount >= SLOW_COUNT_MIN) {
      this.#speed.fail({ cause: HEALTH_FAULTS['disk-slow'], remedy: SPEED_REMEDY });
    }
  }
}

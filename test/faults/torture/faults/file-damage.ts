/** Breaks one file of a data directory, as disks, copies and people do. */
import {
  copyFileSync,
  existsSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';

import { decodeLog } from '../../../support/second-decoder.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { logDirectoryOf } from '../checks/final-check.ts';

const SECTOR_BYTES = 512;
/** Made anew by every start, or of no meaning to it. */
const TRANSIENT = /(^|\/)(lock|snapshots|.*\.spare|.*-shm)(\/|$)/;

export interface FileDamage {
  /** Relative to the data directory. */
  readonly file: string;
  readonly what: string;
}

/** A file, and where in it damage must be noticed. */
interface Target {
  readonly file: string;
  readonly endOffset: number;
  readonly mayVanish: boolean;
}

/**
 * @param isKilled what the log of a node that was killed ends with can't be told from a write that never came
 * to its end: the last group, and whatever a cut takes that the table lacked (docs/start/guarantees.md, "What
 * nodes do not detect"). There the damage falls before that.
 * @param olderDirectory the same directory as it was earlier: its files may be put back.
 */
export function damageOneFile(
  directory: string,
  options: {
    readonly random: SeededRandom;
    readonly isKilled: boolean;
    readonly olderDirectory: string | undefined;
  },
): FileDamage {
  const { random, isKilled, olderDirectory } = options;
  const targets = targetsIn(directory, isKilled);
  for (;;) {
    const { file, endOffset, mayVanish } = random.pick(targets);
    const path = join(directory, file);
    const content = readFileSync(path);
    const older = olderDirectory === undefined ? '' : join(olderDirectory, file);
    const done = (what: string): FileDamage => ({ file, what });
    switch (random.pick(['flip', 'cut', 'zero', 'swap', 'remove', 'put back'])) {
      case 'flip': {
        const offset = random.below(endOffset);
        content[offset]! ^= 1 << random.below(8);
        writeFileSync(path, content);
        return done(`a bit flipped at ${offset}`);
      }
      case 'cut': {
        if (!mayVanish) continue;
        const length = random.below(endOffset);
        writeFileSync(path, content.subarray(0, length));
        return done(`cut to ${length} of ${content.length} bytes`);
      }
      case 'zero': {
        const sector = sectorIn(content.subarray(0, endOffset), random.below(endOffset));
        if (sector.every((byte) => byte === 0)) continue;
        sector.fill(0);
        writeFileSync(path, content);
        return done(`zeros at ${sector.byteOffset - content.byteOffset}`);
      }
      case 'swap': {
        const [one, other] = [
          sectorIn(content.subarray(0, endOffset), random.below(endOffset)),
          sectorIn(content.subarray(0, endOffset), random.below(endOffset)),
        ];
        if (one.length !== other.length || one.equals(other)) continue;
        const kept = Buffer.from(one);
        other.copy(one);
        kept.copy(other);
        writeFileSync(path, content);
        return done(
          `the sectors at ${one.byteOffset - content.byteOffset} and ` +
            `${other.byteOffset - content.byteOffset} swapped`,
        );
      }
      case 'remove':
        if (!mayVanish) continue;
        rmSync(path);
        return done('missing');
      case 'put back':
        if (!mayVanish || !existsSync(older) || readFileSync(older).equals(content)) continue;
        copyFileSync(older, path);
        return done('an older copy put back');
    }
  }
}

function targetsIn(directory: string, isKilled: boolean): readonly Target[] {
  const files = (readdirSync(directory, { recursive: true }) as string[])
    .filter(
      (file) =>
        !TRANSIENT.test(file) &&
        statSync(join(directory, file)).size > 0 &&
        statSync(join(directory, file)).isFile(),
    )
    .sort();
  const segments = files.filter((file) => file.endsWith('.wal'));
  const whole = (file: string): Target => ({
    file,
    endOffset: statSync(join(directory, file)).size,
    mayVanish: true,
  });
  const last = segments.at(-1)!;
  const lastTarget = isKilled
    ? { file: last, endOffset: decodeLog(logDirectoryOf(directory)).marks.at(-1)!.offset, mayVanish: false }
    : whole(last);
  // Each kind of file as often as the others: there are many old segments.
  return [
    ...files.filter((file) => !segments.includes(file)).map(whole),
    ...segments.slice(-3, -1).map(whole),
    lastTarget,
  ];
}

function sectorIn(content: Buffer, offset: number): Buffer {
  const start = offset - (offset % SECTOR_BYTES);
  return content.subarray(start, start + SECTOR_BYTES);
}

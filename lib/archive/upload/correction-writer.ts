/** Archives the cluster's clock corrections, without which a restore could not translate a time of day. */
import { type ClockCorrections, isSameCorrection } from '../../protocol/clock-correction.ts';
import { correctionName } from '../format/object-names.ts';
import type { ArchiveTerm } from './archive-term.ts';

export class CorrectionWriter {
  readonly #term: ArchiveTerm;
  #written: ClockCorrections | undefined;

  constructor(term: ArchiveTerm) {
    this.#term = term;
  }

  get isDue(): boolean {
    return this.#missing.length > 0;
  }

  async write(): Promise<void> {
    const { source, epoch } = this.#term;
    const corrections = source.corrections();
    for (const correction of this.#missing) {
      await this.#term.put({
        name: correctionName(source.clusterId, epoch, correction),
        body: Buffer.alloc(0),
      });
    }
    this.#written = corrections;
  }

  /** Call this with the catalog from a fresh listing of the archive. */
  reset(): void {
    this.#written = undefined;
  }

  get #missing(): ClockCorrections {
    const { source, progress } = this.#term;
    const stored = this.#written ?? progress.catalog?.corrections ?? [];
    return source.corrections().filter((each) => !stored.some((other) => isSameCorrection(each, other)));
  }
}

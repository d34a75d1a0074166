/** Collects the results as they come, so that a run which breaks off still prints those that it has. */
import { messageOf } from '../../../lib/base/errors.ts';
import { readableBytes } from '../../../lib/base/readable-units.ts';
import { type Row, table, whole } from '../../bench/markdown.ts';
import type { Gauge } from './gauges.ts';
import { type Series, judgeLevel, judgeRange } from './level.ts';

export class Report {
  readonly #results: Row[] = [];
  readonly #levels: Row[] = [];
  readonly #failures: string[] = [];

  get hasFailed(): boolean {
    return this.#failures.length > 0;
  }

  add(name: string, result: string): void {
    this.#results.push([name, result]);
  }

  /** A check fails by throwing. */
  async check(name: string, run: () => void | Promise<void>): Promise<void> {
    try {
      await run();
      this.add(name, 'yes');
    } catch (error) {
      this.add(name, 'NO');
      const cause = error instanceof Error && error.cause !== undefined ? `\n${messageOf(error.cause)}` : '';
      this.#failures.push(`${name}: ${messageOf(error)}${cause}`);
    }
  }

  /** @param isJudged applies to the rule for levels. A gauge with a range is always judged. */
  addLevel({ name, unit, range }: Gauge, series: Series, { isJudged }: { isJudged: boolean }): void {
    const level = judgeLevel(series, unit);
    const format = (value: number): string => (unit === 'bytes' ? readableBytes(value) : whole(value));
    const means = level.verdict === 'too few samples' ? ['', ''] : [format(level.middle), format(level.last)];
    const peak = Math.max(0, ...series.filter((value) => value !== null));
    const figures = [name, ...means, format(peak)];
    if (range === undefined) {
      this.#levels.push([...figures, isJudged ? level.verdict : 'not judged']);
      if (isJudged && level.verdict !== 'level') this.#failures.push(`${name}: ${level.verdict}`);
      return;
    }
    const { min, max } = range();
    const verdict = judgeRange(series, { min, max });
    this.#levels.push([...figures, `${verdict} (${format(min)} to ${format(max)})`]);
    if (verdict !== 'in range') this.#failures.push(`${name}: ${verdict}`);
  }

  toMarkdown(): string {
    return [
      ...table(['', 'result'], this.#results),
      '',
      ...table(['', 'middle third', 'last third', 'peak', 'verdict'], this.#levels),
      '',
      this.hasFailed ? 'The soak has FAILED:' : 'The soak has passed.',
      ...this.#failures.map((failure) => `- ${failure}`),
      '',
    ].join('\n');
  }
}

import { cpSync, rmSync } from 'node:fs';

import { ShiplogError } from '../../../../lib/base/errors.ts';
import type { TortureCluster } from '../rig/cluster.ts';
import { faultRow } from '../runner/fault-row.ts';
import { damageOneFile } from '../faults/file-damage.ts';
import { type TableAt, openCopy, verifyCopy } from '../checks/opened-copy.ts';
import type { RowContext } from '../runner/row.ts';

const DAMAGES_PER_ROUND = 10;
/**
 * What a node refuses to start with; `shiplog serve` has an exit code for each, after which systemd leaves it
 * down.
 */
const REFUSALS = new Set(['log-damaged', 'data-directory-invalid', 'store-failed']);

export const damage = faultRow({
  name: 'damage',
  summary:
    `${DAMAGES_PER_ROUND} copies of a node's files, one file damaged in each: all is there, ` +
    'or the node says what is wrong; a replica reseeds',
  requirements: [],
  rounds: { full: 100, release: 8, short: 0 },
  fault: (context) => {
    const survey = new DamageSurvey(context);
    return {
      writersGoOn: false,
      strike: async ({ primary, replica }, round) => {
        survey.round = round;
        // Without the replica, which would tell a primary what it has lost.
        for (const node of survey.victim === 'primary' ? [primary, replica] : [replica]) {
          await (survey.isKilled ? node.kill() : node.stop());
        }
        return survey.victim;
      },
      repair: (cluster) => survey.run(cluster),
      notes: () => survey.notes(),
    };
  },
});

class DamageSurvey {
  readonly #context: RowContext;
  round = 0;
  #refused = 0;
  #harmless = 0;
  #unnoticed = 0;

  constructor(context: RowContext) {
    this.#context = context;
  }

  /** In turn, the primary last: a replica that has just reseeded has no log yet to be looked at. */
  get victim(): 'primary' | 'replica' {
    const { firstRound, rounds } = this.#context;
    return (firstRound + rounds - 1 - this.round) % 2 === 0 ? 'primary' : 'replica';
  }

  /** Else it was stopped. In each pair of rounds one of them is killed, in the next one the other. */
  get isKilled(): boolean {
    const isOddPair = Math.ceil(this.round / 2) % 2 === 1;
    return (this.victim === 'replica') === isOddPair;
  }

  notes(): readonly string[] {
    return [
      `damages that were refused: ${this.#refused}, that did no harm: ${this.#harmless}, ` +
        `to the table, which a start does not notice: ${this.#unnoticed}`,
    ];
  }

  async run(cluster: TortureCluster): Promise<void> {
    const directory = cluster[this.victim].dataDirectory;
    const followUrl = this.victim === 'replica' ? cluster.primary.url : undefined;
    const atLsn = followUrl === undefined ? 0 : await cluster.primary.visibleLsn();
    const intact = await openCopy(this.#copy(directory, 'intact'), { followUrl, atLsn });
    for (let count = 0; count < DAMAGES_PER_ROUND; count += 1) {
      await this.#tryOne(directory, intact, followUrl);
    }
    this.#copy(directory, this.#olderName);
    if (this.victim === 'primary') await cluster.spawnPrimary().ready();
    // What an operator does whose replica refuses to start.
    else rmSync(directory, { recursive: true });
    await cluster.spawnReplica().ready();
  }

  /** @throws Error where something is missing and nobody says so. */
  async #tryOne(directory: string, intact: TableAt, followUrl: string | undefined): Promise<void> {
    const { random, workbench } = this.#context;
    const { isKilled, victim } = this;
    const copy = this.#copy(directory, 'damaged');
    const { file, what } = damageOneFile(copy, {
      random,
      isKilled,
      olderDirectory: workbench.path(this.#olderName),
    });
    const { complaint, hasCheckedAll } = await verifyCopy(copy);
    const outcome = await openCopy(copy, { followUrl, atLsn: intact.lsn }).catch((error: Error) => error);
    const failure = (is: string): Error =>
      new Error(
        `round ${this.round}, a ${isKilled ? 'killed' : 'stopped'} ${victim}, ${file} ${what}: ${is}; ` +
          `shiplog verify says ${JSON.stringify(complaint)}`,
      );

    if (outcome instanceof ShiplogError) {
      const saysEnough =
        REFUSALS.has(outcome.code) &&
        outcome.message.includes(copy) &&
        /restore|put back|reseed/.test(outcome.message);
      if (!saysEnough) {
        throw failure(`the node refuses without saying where and what to do: ${outcome.message}`);
      }
      if (complaint === undefined) {
        throw failure(`the node refuses what verify calls sound: ${outcome.message}`);
      }
      this.#refused += 1;
    } else if (
      !(outcome instanceof Error) &&
      outcome.lsn === intact.lsn &&
      outcome.digest === intact.digest
    ) {
      this.#harmless += 1;
    } else if (file.includes('store.sqlite')) {
      // A node does not read its whole table before it starts. The row `bit-flips` tests what it does later.
      if (complaint === undefined && hasCheckedAll) throw failure('the node starts with another table');
      this.#unnoticed += 1;
    } else {
      throw failure(
        outcome instanceof Error
          ? `${outcome.message}: ${String(outcome.cause)}`
          : `the node starts with ${outcome.digest}, expected ${intact.digest}`,
      );
    }
  }

  /** The directory of this node as it was the last time. */
  get #olderName(): string {
    return `older-${this.victim}`;
  }

  #copy(directory: string, name: string): string {
    const copy = this.#context.workbench.path(name);
    rmSync(copy, { recursive: true, force: true });
    cpSync(directory, copy, { recursive: true });
    return copy;
  }
}

/**
 * Many seeds, on all cores: worker processes take a few seeds at a time from one counter, so that none
 * waits for another, and a seed that never ends is noticed.
 */
import { type Counters, addCounts, noCounts } from './counters.ts';
import type { ProfileName, SimulationPlan } from './plan.ts';
import { type SeedReport, type SeedWorker, seedWorkers } from './seed-worker.ts';

export interface CampaignOptions {
  readonly fromSeed: number;
  /** How many; fewer where the time is over first. */
  readonly seeds: number;
  readonly steps: number;
  readonly profile: ProfileName;
  readonly budgetMs: number;
  /** Called after each seed. */
  readonly onSeed?: (
    report: SeedReport,
    progress: { readonly done: number; readonly failed: number },
  ) => void;
  /** The caller closes these. By default, the campaign has one of its own for each core. */
  readonly workers?: readonly SeedWorker[];
  /** Limits the campaign's own workers. */
  readonly workerCount?: number | undefined;
  /** The name of the mutant to run in place of the product. */
  readonly mutant?: string;
  /** In place of what each seed draws. */
  readonly plan?: Partial<SimulationPlan>;
  /** Ends with the first seed of which this is true. */
  readonly until?: (report: SeedReport) => boolean;
}

export interface CampaignResult {
  readonly done: number;
  readonly failures: readonly SeedReport[];
  readonly counters: Counters;
  readonly elapsedMs: number;
}

export async function runCampaign(options: CampaignOptions): Promise<CampaignResult> {
  const startMs = performance.now();
  const campaign = new Campaign(options, startMs);
  const workers = options.workers ?? seedWorkers(options.workerCount);
  try {
    await Promise.all(workers.map((worker) => campaign.work(worker)));
  } finally {
    if (options.workers === undefined) await Promise.all(workers.map((worker) => worker.close()));
  }
  return { ...campaign.result, elapsedMs: performance.now() - startMs };
}

/** In one line, and how to see it again. */
export function describeFailure({ seed, violations }: SeedReport, flags = ''): string {
  return `npm run simulate -- --seed ${seed}${flags}    # ${violations
    .map(({ code, message }) => `${code}: ${message.split('\n')[0]}`)
    .slice(0, 3)
    .join('; ')}`;
}

class Campaign {
  readonly #options: CampaignOptions;
  readonly #startMs: number;
  readonly #counters = noCounts();
  readonly #failures: SeedReport[] = [];
  #taken = 0;
  #done = 0;
  #isEnough = false;

  constructor(options: CampaignOptions, startMs: number) {
    this.#options = options;
    this.#startMs = startMs;
  }

  get result(): Omit<CampaignResult, 'elapsedMs'> {
    return {
      done: this.#done,
      failures: this.#failures.toSorted((a, b) => a.seed - b.seed),
      counters: this.#counters,
    };
  }

  /** Keeps one worker busy, as long as there are seeds and time. */
  async work(worker: SeedWorker): Promise<void> {
    const { steps, profile, plan, mutant } = this.#options;
    for (let seed = this.#take(); seed !== undefined; seed = this.#take()) {
      const report = await worker.run({
        seed,
        steps,
        profile,
        ...(plan !== undefined && { plan }),
        ...(mutant !== undefined && { mutant }),
      });
      this.#note(report);
    }
  }

  #take(): number | undefined {
    const { seeds, fromSeed, budgetMs } = this.#options;
    if (this.#isEnough || this.#taken >= seeds) return undefined;
    if (performance.now() - this.#startMs > budgetMs) return undefined;
    this.#taken += 1;
    return fromSeed + this.#taken - 1;
  }

  #note(report: SeedReport): void {
    this.#done += 1;
    addCounts(this.#counters, report.counters);
    if (report.violations.length > 0) this.#failures.push(report);
    this.#options.onSeed?.(report, { done: this.#done, failed: this.#failures.length });
    if (this.#options.until?.(report) === true) this.#isEnough = true;
  }
}

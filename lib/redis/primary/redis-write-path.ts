import type { ExtensionHost, WritePath, WritePathExtension } from '../../node/extension.ts';
import type { LiveNodeOptions } from '../../node/live-options.ts';
import { COLLECTION_MARK } from '../../protocol/collection-mark.ts';
import type { Value } from '../../protocol/value.ts';
import type { BackgroundTask } from '../../write/background/background-task.ts';
import type { CommitCheck } from '../../write/commit-checks.ts';
import type { importedFormOf } from '../collections/stored-form.ts';
import { prefixOfHashedKey } from '../protocol/collection-document.ts';
import { CacheLeaseGranter } from './cache-leases/cache-lease-granter.ts';
import { cacheLeaseTermsOf } from './cache-leases/cache-lease-terms.ts';
import type { EventSettings } from './notifications/event-settings.ts';
import { keptMarks } from './notifications/kept-marks.ts';
import { PromptExpiry } from './notifications/prompt-expiry.ts';
import { BoundGuard } from './queue-limits/bound-guard.ts';
import { DiskGuard } from './queue-limits/disk-guard.ts';
import { QuotaGuard } from './queue-limits/quota-guard.ts';
import { StagingArea } from './staging/staging-area.ts';

/** The leases, locks, checks and tasks that Redis support adds to the write path of a node's open data. */
export class RedisWritePath implements WritePathExtension {
  readonly cacheLeases: CacheLeaseGranter;
  readonly staging: StagingArea;
  readonly checks: readonly CommitCheck[];
  readonly tasks: readonly BackgroundTask[];
  readonly #boundGuard = new BoundGuard();
  readonly #quotaGuard: QuotaGuard;
  #storedForm: Promise<{ readonly importedFormOf: typeof importedFormOf }> | undefined;

  constructor(host: ExtensionHost, path: WritePath, events: EventSettings) {
    const { clock, logger, metrics } = host;
    const { engine, locks } = path;
    this.cacheLeases = new CacheLeaseGranter({
      ...path,
      clock,
      logger,
      metrics,
      terms: cacheLeaseTermsOf(host),
    });
    this.staging = new StagingArea({
      clock,
      metrics,
      engine,
      locks,
      diskReserve: engine.diskReserve,
      epochId: () => engine.history.current!.id,
    });
    this.#quotaGuard = new QuotaGuard(clock);
    this.tasks = [new PromptExpiry(clock, path, events)];
    this.checks = [this.staging, keptMarks(events), new DiskGuard(), this.#boundGuard, this.#quotaGuard];
  }

  reconfigure({ bounds = [], quotas = [] }: LiveNodeOptions): void {
    this.#boundGuard.apply(bounds);
    this.#quotaGuard.apply(quotas);
  }

  importedFormOf(key: string, value: Value): Promise<Value> | undefined {
    if (typeof value !== 'string') return undefined;
    // The value of a hashed key begins with the key's name.
    const isHashed = value.startsWith('"') && prefixOfHashedKey(key) !== undefined;
    if (!value.startsWith(COLLECTION_MARK, isHashed ? value.indexOf('\n') + 1 : 0)) return undefined;
    this.#storedForm ??= import('../collections/stored-form.ts');
    return this.#storedForm.then((loaded) => loaded.importedFormOf(key, value));
  }

  releaseKeys(): Promise<void> | undefined {
    this.staging.endAll();
    return this.cacheLeases.hasLeasedKeys ? this.cacheLeases.endLeases() : undefined;
  }
}

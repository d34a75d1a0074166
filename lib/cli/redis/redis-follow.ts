/** Runs `shiplog import redis://… --follow`, shows how far behind it is, and says whether the copy is exact. */
import { counted } from '../../base/counted.ts';
import { messageOf } from '../../base/errors.ts';
import { readableDuration } from '../../base/readable-units.ts';
import { randomId } from '../../env/random.ts';
import { sleep } from '../../env/time/clock.ts';
import type { FollowProgress } from '../../redis/import/follow/follow-session.ts';
import { FollowTarget } from '../../redis/import/follow/follow-target.ts';
import { LiveImport } from '../../redis/import/follow/live-import.ts';
import { Outages } from '../../redis/import/follow/outages.ts';
import { Selection } from '../../redis/import/follow/selection.ts';
import { PrimaryReplaced, SitePrimary } from '../../redis/import/follow/site-primary.ts';
import type { FollowEnd } from '../../redis/import/follow/verdict.ts';
import { KeyMapping } from '../../redis/import/key-mapping.ts';
import { type KeyNotice, addKeyNotice } from '../../redis/import/key-notice.ts';
import { RedisError } from '../../redis/import/redis-connection.ts';
import type { RedisSourceOptions } from '../../redis/import/redis-source.ts';
import { ImportNotices } from '../../tools/import/import-choices.ts';
import type { CommandContext } from '../command-context.ts';
import { connectionOf } from '../connection/node-client.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { keepRunning } from '../terminal/keep-running.ts';
import { undoHint } from '../undo/undo-hint.ts';
import { type RedisImportOptions, codeOf, sourceOptionsOf } from './redis-import.ts';

const REFRESH_MS = 250;
/** Without a terminal, the progress is a line of its own. */
const LINE_INTERVAL_MS = 10_000;
const NOT_SUSPENDED = "This command can't be suspended, because Redis would have to buffer its changes.";

export async function followRedis(
  context: CommandContext,
  url: string,
  options: RedisImportOptions,
): Promise<void> {
  await new FollowCommand(context, await sourceOptionsOf(context, url, options), options).run();
}

class FollowCommand {
  readonly #context: CommandContext;
  readonly #source: RedisSourceOptions;
  readonly #options: RedisImportOptions;
  readonly #activity: ReturnType<CommandContext['terminal']['activity']>;
  readonly #stop = new AbortController();
  readonly #outages: Outages;
  readonly #target: FollowTarget;
  readonly #liveImport: LiveImport;
  readonly #shownNotices = new Set<string>();
  #stoppedAtMs = 0;

  constructor(context: CommandContext, source: RedisSourceOptions, options: RedisImportOptions) {
    const { address, tls, pattern, addedPrefix, clock } = source;
    const mapping = new KeyMapping(addedPrefix);
    const selection = new Selection(pattern);
    this.#context = context;
    this.#source = source;
    this.#options = options;
    this.#activity = context.terminal.activity();
    this.#outages = new Outages(clock, (text) => this.#say('warn', text));
    this.#target = new FollowTarget({
      node: connectionOf(context, options.url),
      ack: options.ack,
      id: randomId(context.environment.random),
      mapping,
      selection,
      outages: this.#outages,
    });
    this.#liveImport = new LiveImport({
      ...source,
      tls: address.usesTls ? { credentials: tls, host: address.host } : undefined,
      mapping,
      selection,
      primary: new SitePrimary(address),
      target: this.#target,
      outages: this.#outages,
      mayReplace: options.replace === true,
      stop: this.#stop.signal,
      onComparing: (reason) => this.#say('warn', `${reason}, so all keys are compared again`),
      onCompared: (losses) => this.#showCompared(losses),
    });
  }

  async run(): Promise<void> {
    const { stop, stopNow } = this.#context.takeSignals();
    keepRunning(this.#context.stderr, () => this.#say('warn', NOT_SUSPENDED));
    void stop.then(() => this.#beginLastStep());
    void stopNow.then(() => {
      this.#say('fail', 'interrupted: the copy is not exact');
      this.#context.exitNow('outcomeUnknown');
    });
    const ended = new AbortController();
    void this.#showProgress(ended.signal);
    try {
      this.#report(await this.#liveImport.run().finally(() => ended.abort()));
    } catch (error) {
      this.#reportFailure(error as Error);
    }
    this.#showUndo();
  }

  #beginLastStep(): void {
    this.#stoppedAtMs = this.#source.clock.monotonicMs();
    this.#say('note', 'Copying the rest. Another signal gives up.');
    this.#outages.beginLastStep();
    this.#stop.abort();
  }

  async #showProgress(ended: AbortSignal): Promise<void> {
    const { clock } = this.#source;
    const intervalMs = this.#activity.isVisible ? REFRESH_MS : LINE_INTERVAL_MS;
    for (;;) {
      await sleep(clock, intervalMs, ended).catch(() => {});
      if (ended.aborted) return;
      // Progress must not pile up behind a blocked terminal.
      if (this.#context.stderr.writableLength > 0) continue;
      const text = `follow: ${describeProgress(this.#liveImport.progress)}`;
      if (this.#activity.isVisible) this.#activity.show(text);
      else this.#say('note', text);
    }
  }

  /** The operator learns of lost keys while the site still runs. */
  #showCompared(losses: Iterable<KeyNotice>): void {
    for (const line of this.#source.notices.lines) {
      if (!this.#shownNotices.has(line)) this.#say('warn', line);
      this.#shownNotices.add(line);
    }
    if (this.#stop.signal.aborted) return;
    this.#showLosses(losses);
    this.#say(
      'note',
      'The copy has caught up. Stop the writers of Redis, then end this command with Ctrl-C or SIGTERM.',
    );
  }

  #showLosses(losses: Iterable<KeyNotice>): ImportNotices {
    const notices = new ImportNotices();
    for (const loss of losses) addKeyNotice(notices, loss);
    for (const line of notices.lines) this.#say('warn', line);
    return notices;
  }

  #report({ lateWrite, losses, doubts, redisKeys, copiedKeys }: FollowEnd): void {
    const { terminal } = this.#context;
    const { position = null } = this.#target;
    const { leftOutCount: leftOut } = this.#showLosses(losses);
    const reasons = [
      ...(lateWrite === undefined
        ? []
        : [`Redis was still being written to (${lateWrite}): stop all its writers`]),
      ...(losses.length === 0 ? [] : [`it lacks all or part of ${counted(losses.length, 'key')}`]),
      ...doubts,
    ];
    const result = { position, leftOut, redisKeys, copiedKeys };
    const counts = `Redis has ${counted(redisKeys, 'key')}, and the copy has ${copiedKeys}`;
    if (reasons.length === 0) {
      const duration = readableDuration(this.#source.clock.monotonicMs() - this.#stoppedAtMs);
      if (this.#options.json === true) terminal.json({ exact: true, ...result });
      else {
        this.#say('success', `the copy is exact, at ${position}; ${counts}; the last step took ${duration}`);
      }
      return;
    }
    const message = `the copy is not exact: ${[...reasons, counts].join('; ')}`;
    if (this.#options.json === true) {
      terminal.json({ exact: false, ...result, code: 'not-exact', message });
    }
    this.#say('fail', message);
    this.#context.exitWith('notEqual');
  }

  #reportFailure(error: Error): void {
    // The node names the line that it refuses, but the user has never seen the lines.
    const message = messageOf(error).replace(/^line \d+: /, '');
    const { position = null, hasUploaded } = this.#target;
    if (this.#options.json === true) {
      this.#context.terminal.json({ exact: false, position, code: codeOf(error), message });
    }
    this.#say('fail', message);
    const advice =
      error instanceof PrimaryReplaced
        ? "the copy is kept, but may lack the last writes: follow the server that has the site's data now"
        : 'the copy is not exact: run the command again, with --replace';
    this.#say('fail', hasUploaded ? advice : 'no key was imported');
    this.#context.exitWith(error instanceof RedisError ? error.exitReason : exitCodeOf(error));
  }

  #showUndo(): void {
    const { positionBefore, position: until, prefix, hasUploaded, isUndoable } = this.#target;
    const { json, undoTo: to = positionBefore } = this.#options;
    if (json === true || !hasUploaded || to === undefined) return;
    if (!isUndoable) {
      return this.#say('note', 'No undo is offered, because none would cover just the copied keys.');
    }
    this.#say('note', `To take it back: ${undoHint({ keys: { prefix }, to, until }, this.#options)}`);
  }

  #say(kind: 'note' | 'warn' | 'fail' | 'success', text: string): void {
    this.#activity.stop();
    this.#context.terminal[kind](text);
  }
}

function describeProgress(progress: FollowProgress | undefined): string {
  if (progress === undefined) return 'connecting to Redis';
  const { comparedCount, uncopiedCount, behindMs } = progress;
  if (comparedCount === 0) return 'listing the keys';
  if (comparedCount !== undefined) {
    return `copying all keys, ${Math.max(0, comparedCount - uncopiedCount)} so far`;
  }
  return uncopiedCount === 0
    ? 'up to date'
    : `${counted(uncopiedCount, 'key')} and ${readableDuration(behindMs)} behind`;
}

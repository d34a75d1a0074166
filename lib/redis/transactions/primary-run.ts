/** Sends transactions that may write to the primary, which evaluates them. See lib/data/redis/README.md. */
import type { CallOptions } from '../../client/index.ts';
import { type ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { Bytes, Reply } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import {
  EVALUATOR_VERSION,
  REDIS_BODY_BYTES_MAX,
  type RedisRequest,
  type RedisResults,
  type RedisTransaction,
  encodeRole,
} from '../../protocol/redis-document.ts';
import type { Database } from '../store/database.ts';
import type { GroupParts } from './group-parts.ts';
import { type Job, isAwaited, mayFill, roleOf, sendFor } from './job.ts';

/**
 * Runs transactions of one database on the primary, and resolves their results. Returns false if nothing was
 * written, and the gateway has to run them itself.
 * @throws the errors of the client library.
 */
export async function runOnPrimary(
  given: readonly Job[],
  parts: GroupParts,
  options: CallOptions,
): Promise<boolean> {
  if (isTooLarge(given)) return false;
  const { cluster } = parts;
  const allowsPages = await cluster.allowsPages();
  let sendsScripts = false;
  for (;;) {
    const jobs = given.filter(isAwaited);
    if (jobs.length === 0) return true;
    const { layout } = jobs[0]!.database;
    const keys = jobs.flatMap((job) => job.keys.map((key) => layout.storedKey(key)));
    const terms = {
      keys,
      anyKeyUnder: undeclaredPrefixOf(jobs),
      mayFill: mayFill(jobs),
    };
    const request = requestOf(jobs, parts, { allowsPages, sendsScripts });
    const { answer, isRecorded, position } = await sendFor(jobs, () =>
      cluster.primaryRoute.send(request, terms, options),
    );
    if ('results' in answer) {
      for (const key of keys) {
        if (isRecorded) cluster.nearCache?.noteWrite(key);
        else cluster.nearCache?.noteReadOnPrimary(key);
      }
      if (answer.hasMessages === true) cluster.channels.notePublished(position);
      finish(jobs, answer, parts);
      return true;
    }
    for (const job of jobs) job.mayHaveWritten = false;
    if (answer.declined === 'unknown-script' && !sendsScripts) sendsScripts = true;
    else if (answer.declined !== 'undeclared-key' || !jobs.some(declaresWrites)) return false;
    else {
      noteUndeclaredWrites(jobs, parts.scripts);
      // The script's undeclared writes could overtake a disconnected client's write that is still in flight.
      // Run it in the gateway, which learns the keys first and can wait for earlier writes to them.
      if (jobs.some((job) => job.isBesideAbandoned)) return false;
    }
  }
}

/**
 * Estimates whether the request would be too large. Encoding it just to find out would delay other clients.
 */
function isTooLarge(jobs: readonly Job[]): boolean {
  let bytes = 0;
  for (const words of jobs.flatMap(({ transaction }) => transaction.commands)) {
    // JSON adds two quotes and a comma to each argument. A script's source is skipped: it is sent as a SHA-1.
    for (const word of isEval(words) ? words.slice(2) : words) bytes += word.length + 3;
    if (bytes > REDIS_BODY_BYTES_MAX) return true;
  }
  return false;
}

function noteUndeclaredWrites(jobs: readonly Job[], scripts: ScriptCache): void {
  for (const job of jobs) job.hasUndeclaredWrites = job.hasScript;
  for (const source of sourcesOf(jobs)) scripts.noteUndeclaredWrite(source);
}

/** Returns the prefix under which the transactions may write keys that they don't declare. */
function undeclaredPrefixOf(jobs: readonly Job[]): string | undefined {
  const { layout, cluster } = jobs[0]!.database;
  if (jobs.some((job) => job.hasUndeclaredWrites || job.keys.length === 0)) return layout.prefix;
  return jobs.some((job) => job.publishes) ? cluster.channels.layout.prefix : undefined;
}

/** Returns the fields that all requests for one database have in common. */
export function requestHeadOf(
  { layout }: Database,
  { cluster, leafBytes, sizeWatch }: GroupParts,
  allowsPages: boolean,
): Omit<RedisRequest, 'transactions'> {
  return {
    version: EVALUATOR_VERSION,
    prefix: layout.prefix,
    channelPrefix: cluster.channels.layout.prefix,
    allowsPages,
    leafBytes,
    collectionBytesMax: sizeWatch.bytesMax,
  };
}

function requestOf(
  jobs: readonly Job[],
  parts: GroupParts,
  { allowsPages, sendsScripts }: { readonly allowsPages: boolean; readonly sendsScripts: boolean },
): RedisRequest {
  return {
    ...requestHeadOf(jobs[0]!.database, parts, allowsPages),
    ...encodeRole(roleOf(jobs)),
    transactions: jobs.map((job) => transactionOf(job, parts.scripts)),
    scripts: sendsScripts ? sourcesOf(jobs) : undefined,
  };
}

function transactionOf(job: Job, scripts: ScriptCache): RedisTransaction {
  const { commands, watched = [], seed = 0, version = 2, audience, isDivisible } = job.transaction;
  const withSha = (words: Words): Words => (isEval(words) ? words.with(1, scripts.shaOf(words[1]!)) : words);
  return {
    commands: commands.map(withSha),
    watched: Array.from(watched, ([key, position]) => [key, position ?? null]),
    seed,
    respVersion: version,
    audience,
    isDivisible: isDivisible || undefined,
    declaresWrites: declaresWrites(job) || undefined,
  };
}

function declaresWrites(job: Job): boolean {
  return job.hasScript && !job.hasUndeclaredWrites;
}

function sourcesOf(jobs: readonly Job[]): Bytes[] {
  const evals = jobs.flatMap(({ transaction }) => transaction.commands.filter(isEval));
  return [...new Set(evals.map(([, source]) => source!))];
}

function finish(jobs: readonly Job[], answer: RedisResults, { stats, sizeWatch, warn }: GroupParts): void {
  const { results, takes, removedBytes, warnings = [], sizeWarnings = [] } = answer;
  stats.noteReads(answer);
  sizeWatch.noteWritten(sizeWarnings);
  for (const warning of warnings) warn(warning);
  for (const [index, job] of jobs.entries()) {
    job.take = takes?.[index] ?? undefined;
    job.removedBytes = removedBytes?.[index];
    job.result.resolve((results[index] as Reply[] | null) ?? undefined);
  }
}

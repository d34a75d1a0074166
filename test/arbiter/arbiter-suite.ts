/** The conformance suite: what every arbiter has to do, whatever its store. */
import { randomUUID } from 'node:crypto';
import { inspect } from 'node:util';
import { expect } from 'chai';
import type { Arbiter, SwapResult } from '../../lib/arbiter/arbiter.ts';
import { UnfitArbiterError } from '../../lib/arbiter/arbiter.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import type { Variables } from '../../lib/env/variables.ts';
import { openConfiguredArbiter } from '../../lib/daemon/arbiter/configured-arbiter.ts';
import { composeConfig } from '../../lib/config/load.ts';
import type { Config } from '../../lib/config/schema.ts';
import { rejectionOf } from '../env/rejection.ts';

export interface ArbiterSubject {
  /** Returns a new client, as a node would have it. Clients with the same name share one text. */
  readonly open: (name: string) => Promise<Arbiter>;
  /** Deletes the text, as an operator would with the store's own tools. */
  readonly remove: (name: string) => Promise<unknown>;
  /** A store that knows credentials has a client whose secret is `WRONG_SECRET`, and its refusal. */
  readonly intruder?: { readonly open: (name: string) => Promise<Arbiter>; readonly refusal: RegExp };
}

export const WRONG_SECRET = 'wrong-secret-of-at-least-32-characters';
export const NO_ABORT = new AbortController().signal;
const WRITER_COUNT = 20;

/** Opens an arbiter the way `shiplog serve` does. The variables of the test's process don't reach it. */
export async function openWith(options: Partial<Config>, variables: Variables = {}): Promise<Arbiter> {
  const flags = { ackDefault: 'step', ...options };
  const { values } = composeConfig({ environment: {}, flags }, undefined);
  return (await openConfiguredArbiter(values, createRealEnvironment(), variables))!;
}

/** Returns a function that passes an arbiter on, and closes it after the test. Call this in a `describe`. */
export function closingAfterEach(): (opening: Promise<Arbiter>) => Promise<Arbiter> {
  const opened: Arbiter[] = [];
  afterEach(() => Promise.all(opened.splice(0).map((arbiter) => arbiter.close())));
  return async (opening) => {
    const arbiter = await opening;
    opened.push(arbiter);
    return arbiter;
  };
}

/** Makes a swap that has to succeed, and returns the new version. */
export async function swap(arbiter: Arbiter, expectedVersion: string | null, text: string): Promise<string> {
  const result = await arbiter.compareAndSwap(expectedVersion, text, NO_ABORT);
  if (result.kind !== 'swapped') expect.fail(`the swap to ${text} met a conflict`);
  return result.version;
}

export function arbiterSuite(subject: ArbiterSubject): void {
  describe('as any arbiter', () => {
    const closing = closingAfterEach();
    const open = (): Promise<Arbiter> => closing(subject.open(name));
    const openWriters = (): Promise<Arbiter[]> => Promise.all(Array.from({ length: WRITER_COUNT }, open));
    let name: string;
    let arbiter: Arbiter;
    const trySwap = (expectedVersion: string | null, text: string): Promise<SwapResult> =>
      arbiter.compareAndSwap(expectedVersion, text, NO_ABORT);

    beforeEach(async () => {
      name = `test-${randomUUID()}`;
      arbiter = await open();
    });

    it('keeps the fields of a message in the probe when another node verifies the store', async () => {
      await arbiter.probe.compareAndSwap(null, '{"kind":"challenge"}', NO_ABORT);
      await (await open()).verify(NO_ABORT);
      expect(JSON.parse((await arbiter.probe.read(NO_ABORT))!.text)).to.include({ kind: 'challenge' });
    });

    it('passes a message to another node through the probe, and leaves the text alone', async () => {
      await arbiter.verify(NO_ABORT);
      const { version } = (await arbiter.probe.read(NO_ABORT))!;
      expect(await arbiter.probe.compareAndSwap(version, 'first', NO_ABORT)).to.include({ kind: 'swapped' });
      const { probe } = await open();
      expect(await probe.compareAndSwap(version, 'second', NO_ABORT)).to.deep.equal({ kind: 'conflict' });
      expect(await probe.read(NO_ABORT)).to.include({ text: 'first' });
      expect(await arbiter.read(NO_ABORT)).to.equal(null);
    });

    it('holds no text at first', async () => {
      expect(await arbiter.read(NO_ABORT)).to.equal(null);
    });

    it('shows each swap to another client, with the same version and the exact text', async () => {
      const other = await open();
      let version: string | null = null;
      for (const text of ['{"sequence":1}', ' value=a+b%20 "ü" \\ <&> 🚢\n', 'x'.repeat(40_000)]) {
        version = await swap(arbiter, version, text);
        expect(await other.read(NO_ABORT)).to.deep.equal({ text, version });
      }
    });

    it('refuses a swap that expects no text, an outdated version or an unknown one', async () => {
      const outdated = await swap(arbiter, null, 'first');
      const version = await swap(arbiter, outdated, 'second');
      for (const expected of [null, outdated, '../unknown']) {
        expect(await trySwap(expected, 'third'), String(expected)).to.deep.equal({ kind: 'conflict' });
      }
      expect(await arbiter.read(NO_ABORT)).to.deep.equal({ text: 'second', version });
    });

    it('keeps the texts of two clusters apart', async () => {
      const other = await closing(subject.open(`${name}-2`));
      await swap(arbiter, null, 'one');
      await swap(other, null, 'other');
      expect(await arbiter.read(NO_ABORT)).to.include({ text: 'one' });
    });

    it(`lets exactly one of ${WRITER_COUNT} racing writers create the text, and one replace it`, async () => {
      const writers = await openWriters();
      let version: string | null = null;
      for (let round = 0; round < 4; round += 1) {
        const expected: string | null = version;
        const results: SwapResult[] = await Promise.all(
          writers.map((writer, index) => writer.compareAndSwap(expected, `${round}-${index}`, NO_ABORT)),
        );
        const winners = results.flatMap((result, index) =>
          result.kind === 'swapped' ? [{ text: `${round}-${index}`, version: result.version }] : [],
        );
        expect([await arbiter.read(NO_ABORT)]).to.deep.equal(winners);
        version = winners[0]!.version;
      }
    });

    it('refuses the version of a deleted text, also after the text was created again', async () => {
      const deleted = await swap(arbiter, null, 'first');
      await subject.remove(name);
      expect(await trySwap(deleted, 'second')).to.deep.equal({ kind: 'conflict' });
      expect(await arbiter.read(NO_ABORT)).to.equal(null);

      const version = await swap(arbiter, null, 'third');
      expect(await trySwap(deleted, 'fourth')).to.deep.equal({ kind: 'conflict' });
      expect(await arbiter.read(NO_ABORT)).to.deep.equal({ text: 'third', version });
    });

    it('passes `verify` on several nodes at once, which leaves the text alone', async () => {
      const nodes = [arbiter, await open(), await open()];
      await Promise.all(nodes.map((node) => node.verify(NO_ABORT)));
      expect(await arbiter.read(NO_ABORT)).to.equal(null);
      const version = await swap(arbiter, null, 'first');
      await arbiter.verify(NO_ABORT);
      expect(await arbiter.read(NO_ABORT)).to.deep.equal({ text: 'first', version });
    });

    it('rejects a call whose signal has aborted, and stores nothing', async () => {
      const signal = AbortSignal.abort(new Error('too late'));
      expect((await rejectionOf(arbiter.read(signal))).message).to.equal('too late');
      expect((await rejectionOf(arbiter.compareAndSwap(null, 'first', signal))).message).to.equal('too late');
      expect(await arbiter.read(NO_ABORT)).to.equal(null);
    });

    const { intruder } = subject;
    if (intruder === undefined) return;
    it('reports wrong credentials as an error that does not show them, and stores nothing', async () => {
      const refused = await closing(intruder.open(name));
      const calls = [
        () => refused.read(NO_ABORT),
        () => refused.compareAndSwap(null, 'first', NO_ABORT),
        () => refused.verify(NO_ABORT),
      ];
      for (const call of calls) {
        const error = await rejectionOf(call());
        expect(error.message).to.match(intruder.refusal);
        expect(error).not.to.be.instanceOf(UnfitArbiterError);
        expect(inspect(error, { depth: null })).not.to.include(WRONG_SECRET);
      }
      expect(await arbiter.read(NO_ABORT)).to.equal(null);
    });
  });
}

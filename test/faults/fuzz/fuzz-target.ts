/**
 * Something that takes what others send, and a property of it: whatever comes, there is an answer or a clear
 * refusal.
 *
 * Beside what a property itself expects, every case watches for what a node must never do: leave a rejection
 * unhandled (which ends the process), stand still, or take as much memory as somebody else's length asks for.
 */
import * as fc from 'fast-check';

import { messageOf } from '../../../lib/base/errors.ts';
import { LIMITS, MIB } from '../../../lib/base/limits.ts';

export interface FuzzTarget {
  readonly name: string;
  /** Of 25,250. */
  readonly cases: number;
  readonly open: () => Promise<OpenTarget>;
}

export interface OpenTarget {
  readonly property: fc.IRawProperty<unknown>;
  readonly close?: () => Promise<void>;
}

/** The largest thing that anybody may send is a frame with one value. */
const ALLOCATION_BYTES_MAX = LIMITS.framePayloadBytesMax + MIB;
const CASE_MS_MAX = 10_000;
/** Inputs that are never answered take that long each, and the smallest is looked for among many. */
const TARGET_MS_MAX = 180_000;

export interface FuzzRun {
  readonly seed: number;
  readonly cases: number;
  /** Where a failure was found: only that is tried again. */
  readonly path?: string;
}

/** @throws Error that tells the smallest input which fails, and how to run it again. */
export async function runTarget(target: FuzzTarget, { seed, cases, path }: FuzzRun): Promise<void> {
  const { property, close } = await target.open();
  const details = await fc.check(property, {
    seed,
    numRuns: cases,
    includeErrorInReport: true,
    interruptAfterTimeLimit: TARGET_MS_MAX,
    markInterruptAsFailure: true,
    ...(path !== undefined && { path, endOnFailure: true }),
  });
  // What has failed may not come to an end any more.
  if (!details.failed) return close?.();
  throw new Error(
    `${target.name}: ${fc.defaultReportMessage(details)}\n\nAgain: ` +
      `node test/faults/fuzz/again.ts ${target.name} ${details.seed} ${details.counterexamplePath ?? ''}`,
  );
}

/** For what answers at once. */
export function always<Input>(
  inputs: fc.Arbitrary<Input>,
  hold: (input: Input) => void,
): fc.IRawProperty<unknown> {
  return fc.property(inputs, (input) => {
    const startMs = performance.now();
    const allocations = watchAllocations();
    try {
      hold(input);
    } finally {
      allocations.end();
    }
    judge(startMs, allocations.largestBytes);
  });
}

export function alwaysInTheEnd<Input>(
  inputs: fc.Arbitrary<Input>,
  hold: (input: Input) => Promise<void>,
): fc.IRawProperty<unknown> {
  return fc.asyncProperty(inputs, async (input) => {
    const startMs = performance.now();
    const allocations = watchAllocations();
    const rejections = watchRejections();
    try {
      await withinTime(hold(input));
      // What nobody handles is told after the turn in which it came.
      await new Promise((resolve) => setImmediate(resolve));
    } finally {
      rejections.end();
      allocations.end();
    }
    const [reason] = rejections.reasons;
    if (reason !== undefined) {
      throw new Error(`nobody handles a rejection, which ends a node: ${messageOf(reason)}`, {
        cause: reason,
      });
    }
    judge(startMs, allocations.largestBytes);
  });
}

function judge(startMs: number, largestBytes: number): void {
  if (performance.now() - startMs > CASE_MS_MAX) throw new Error(`it took more than ${CASE_MS_MAX} ms`);
  if (largestBytes > ALLOCATION_BYTES_MAX) {
    throw new Error(
      `it took ${largestBytes} bytes of memory at once, expected at most ${ALLOCATION_BYTES_MAX}`,
    );
  }
}

async function withinTime(answer: Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer within ${CASE_MS_MAX} ms`)), CASE_MS_MAX);
  });
  try {
    await Promise.race([answer, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Instead of whoever else listens, who would not know of which input it comes. */
function watchRejections(): { readonly reasons: readonly unknown[]; readonly end: () => void } {
  const reasons: unknown[] = [];
  const others = process.listeners('unhandledRejection');
  process
    .removeAllListeners('unhandledRejection')
    .on('unhandledRejection', (reason) => void reasons.push(reason));
  return {
    reasons,
    end: () => {
      process.removeAllListeners('unhandledRejection');
      for (const listener of others) process.on('unhandledRejection', listener);
    },
  };
}

const ALLOCATORS = ['alloc', 'allocUnsafe', 'allocUnsafeSlow'] as const;

/** Notes the largest buffer that is asked for: a length was believed before it was checked. */
function watchAllocations(): { readonly largestBytes: number; readonly end: () => void } {
  const own = ALLOCATORS.map((name) => [name, Buffer[name]] as const);
  const watch = {
    largestBytes: 0,
    end: () => own.forEach(([name, allocate]) => Object.assign(Buffer, { [name]: allocate })),
  };
  for (const [name, allocate] of own) {
    const noting = (size: number, ...rest: []): Buffer => {
      watch.largestBytes = Math.max(watch.largestBytes, size);
      return allocate.call(Buffer, size, ...rest);
    };
    Object.assign(Buffer, { [name]: noting });
  }
  return watch;
}

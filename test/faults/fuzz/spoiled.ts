/** Good input in which something is wrong: what is wrong everywhere is refused at its first byte. */
import * as fc from 'fast-check';

export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

/** What a careless or hostile sender puts where something else belongs. */
const ODD: readonly Json[] = [
  null,
  true,
  false,
  0,
  -1,
  1,
  0.5,
  2 ** 31,
  2 ** 32,
  2 ** 53,
  1e300,
  '',
  '0',
  'x',
  '\0',
  '\ud800',
  '__proto__',
  'f'.repeat(32),
  'x'.repeat(5_000),
  [],
  [[]],
  [null],
  {},
  { length: 1e9 },
  { toString: 1 },
];

const oddValue: fc.Arbitrary<Json> = fc.oneof(
  { arbitrary: fc.constantFrom(...ODD), weight: 4 },
  { arbitrary: fc.jsonValue({ maxDepth: 2 }) as fc.Arbitrary<Json>, weight: 1 },
);

/** One to three places of a document replaced, taken away or doubled. */
export function spoiledJson(documents: readonly Json[]): fc.Arbitrary<Json> {
  const changes = fc.array(
    fc.tuple(fc.nat(1_000), fc.constantFrom('replace', 'replace', 'remove', 'double'), oddValue),
    { minLength: 1, maxLength: 3 },
  );
  return fc.tuple(fc.constantFrom(...documents), changes).map(([document, wanted]) =>
    wanted.reduce<Json>((changed, [place, what, value]) => {
      if (what === 'replace') return changedAt(changed, place % countOf(changed), () => value);
      if (what === 'double') return changedAt(changed, place % countOf(changed), (old) => [old, old]);
      return changedAt(changed, place % countOf(changed), () => undefined);
    }, document),
  );
}

/** One to four flips, cuts, insertions or doublings. */
export function spoiledBytes(samples: readonly Buffer[]): fc.Arbitrary<Buffer> {
  const edits = fc.array(fc.tuple(fc.nat(5), fc.nat(2 ** 30), fc.nat(2 ** 30)), {
    minLength: 1,
    maxLength: 4,
  });
  return fc
    .tuple(fc.constantFrom(...samples), edits)
    .map(([sample, wanted]) =>
      wanted.reduce((bytes, [kind, place, value]) => edited(bytes, kind, place, value), sample),
    );
}

function edited(bytes: Buffer, kind: number, place: number, value: number): Buffer {
  if (bytes.length === 0) return Buffer.from([value & 0xff]);
  const at = place % bytes.length;
  const [before, after] = [bytes.subarray(0, at), bytes.subarray(at)];
  const some = value % 50;
  if (kind === 0) return before;
  if (kind === 1) return Buffer.concat([before, after.subarray(some)]);
  if (kind === 2) return Buffer.concat([before, after.subarray(0, some), after]);
  if (kind === 3) return Buffer.concat([before, Buffer.alloc(some, value >> 8), after]);
  const changed = Buffer.from(bytes);
  if (kind === 4) changed[at]! ^= 1 << (value % 8);
  // Lengths and counts are numbers of 32 bits: the largest, and small ones.
  else if (at + 4 <= changed.length) {
    changed.writeUInt32LE([0xffff_ffff, 0x7fff_ffff, 17 * 2 ** 20, some][value % 4]!, at);
  }
  return changed;
}

/** A document is a tree: itself, and everything in it. */
function countOf(value: Json): number {
  if (typeof value !== 'object' || value === null) return 1;
  return Object.values(value).reduce<number>((count, each) => count + countOf(each), 1);
}

/** @param place in the order in which `countOf` counts. */
function changedAt(value: Json, place: number, change: (old: Json) => Json | undefined): Json {
  if (place === 0 || typeof value !== 'object' || value === null) return change(value) ?? null;
  const entries: [string, Json][] = [];
  let passed = 1;
  for (const [name, each] of Object.entries(value)) {
    const count = countOf(each);
    const isHere = place >= passed && place < passed + count;
    const isWhole = isHere && place === passed;
    const next = isWhole ? change(each) : isHere ? changedAt(each, place - passed, change) : each;
    if (next !== undefined) entries.push([name, next]);
    passed += count;
  }
  return Array.isArray(value) ? entries.map(([, each]) => each) : Object.fromEntries(entries);
}

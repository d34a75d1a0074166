/** Describes the keys that a watcher selects, and finds the watchers of a key. No watcher sees pages. */
import type { KeyRange } from '../../protocol/key-range.ts';
import { isPageKey } from '../../protocol/pages.ts';

export class KeySelection {
  /**
   * The watched key prefixes. The constructor removes redundant entries: if `a/` is watched, it drops the
   * prefix `a/b/` from this list and the key `a/c` from `keys`.
   */
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];

  /** If `wanted` has no prefix and no key, the selection covers all keys. */
  constructor(wanted: Pick<KeySelection, 'prefixes' | 'keys'>) {
    const prefixes = wanted.prefixes.length + wanted.keys.length === 0 ? [''] : [...new Set(wanted.prefixes)];
    this.prefixes = prefixes.filter(
      (prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)),
    );
    this.keys = [...new Set(wanted.keys)].filter((key) => !prefixes.some((prefix) => key.startsWith(prefix)));
  }

  get ranges(): readonly KeyRange[] {
    return [
      ...this.prefixes.map((prefix) => ({ prefix })),
      ...this.keys.map((key) => ({ from: key, before: `${key}\0` })),
    ];
  }

  has(key: string): boolean {
    if (isPageKey(key)) return false;
    return this.keys.includes(key) || this.prefixes.some((prefix) => key.startsWith(prefix));
  }
}

/**
 * The index groups watched prefixes by length, and looks up `key.slice(0, length)` for each length. A watch
 * of one exact key is stored under the length Infinity, for which that slice is the whole key.
 */
const WHOLE = Number.POSITIVE_INFINITY;

/**
 * Finds the watchers of a key. The cost is one map lookup for each distinct length of watched prefix. It does
 * not depend on the number of watchers.
 */
export class SelectionIndex<Member> {
  readonly #byLength = new Map<number, Map<string, Set<Member>>>();

  add(member: Member, selection: KeySelection): void {
    for (const [length, text] of entriesOf(selection)) {
      const byText = this.#byLength.get(length) ?? new Map<string, Set<Member>>();
      this.#byLength.set(length, byText.set(text, (byText.get(text) ?? new Set<Member>()).add(member)));
    }
  }

  /** Removes a watcher from the index. `selection` must be the selection that the watcher was added with. */
  delete(member: Member, selection: KeySelection): void {
    for (const [length, text] of entriesOf(selection)) {
      const byText = this.#byLength.get(length)!;
      const members = byText.get(text)!;
      members.delete(member);
      if (members.size === 0) byText.delete(text);
      if (byText.size === 0) this.#byLength.delete(length);
    }
  }

  forEachOf(key: string, visit: (member: Member) => void): void {
    if (isPageKey(key)) return;
    for (const [length, byText] of this.#byLength) byText.get(key.slice(0, length))?.forEach(visit);
  }
}

function entriesOf({ prefixes, keys }: KeySelection): readonly (readonly [length: number, text: string])[] {
  return [
    ...prefixes.map((prefix) => [prefix.length, prefix] as const),
    ...keys.map((key) => [WHOLE, key] as const),
  ];
}

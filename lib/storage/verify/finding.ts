/** A problem that a verification found. A finding never includes a stored value, which could be secret. */
export type Finding =
  | { readonly about: 'log'; readonly path: string; readonly offset: number; readonly message: string }
  | { readonly about: 'database'; readonly message: string }
  | { readonly about: 'row'; readonly key: string; readonly message: string };

/** A badly damaged directory can produce millions of findings. */
const KEPT_MAX = 100;

export class FindingList {
  readonly kept: Finding[] = [];
  #count = 0;

  /** Also counts the findings that were not kept. */
  get count(): number {
    return this.#count;
  }

  add(finding: Finding): void {
    this.#count += 1;
    if (this.kept.length < KEPT_MAX) this.kept.push(finding);
  }
}

import { LIMITS } from '../../base/limits.ts';
import type { FolderUsage, KeySize, UsageDocument, UsageRequest } from '../../protocol/usage-document.ts';
import { NO_USAGE, type UsageSlice, addUsage, keepLargest } from '../../storage/table/read/usage-slice.ts';

/**
 * Joins the slices of a prefix into one document. The keys of a folder are adjacent, so a folder is complete
 * when the next one begins. The tally therefore holds only the largest folders, however many there are.
 */
export class UsageTally {
  readonly #request: UsageRequest;
  readonly #folders: FolderUsage[] = [];
  readonly #largestKeys: KeySize[] = [];
  #openFolder: FolderUsage | undefined;
  #others = NO_USAGE;
  #otherCount = 0;
  #direct = NO_USAGE;

  constructor(request: UsageRequest) {
    this.#request = request;
  }

  add({ folders, direct, largestKeys }: UsageSlice): void {
    for (const folder of folders) {
      if (folder.prefix === this.#openFolder?.prefix) {
        this.#openFolder = { prefix: folder.prefix, ...addUsage(this.#openFolder, folder) };
      } else {
        this.#closeFolder();
        this.#openFolder = folder;
      }
    }
    this.#direct = addUsage(this.#direct, direct);
    for (const key of largestKeys) keepLargest(this.#largestKeys, key, LIMITS.usageKeys);
  }

  finish(): UsageDocument {
    this.#closeFolder();
    return {
      prefix: this.#request.prefix,
      delimiter: this.#request.delimiter,
      total: [...this.#folders, this.#others].reduce(addUsage, this.#direct),
      folders: this.#folders,
      otherFolders: { count: this.#otherCount, ...this.#others },
      direct: this.#direct,
      largestKeys: this.#largestKeys,
    };
  }

  #closeFolder(): void {
    const dropped = this.#openFolder && keepLargest(this.#folders, this.#openFolder, this.#request.limit);
    this.#openFolder = undefined;
    if (dropped === undefined) return;
    this.#others = addUsage(this.#others, dropped);
    this.#otherCount += 1;
  }
}

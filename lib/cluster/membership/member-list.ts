/**
 * The nodes of the cluster: the primary learns them at the handshake, all store them.
 *
 * A promotion asks the members that its target knows. So a replica counts for acknowledgements only
 * once it is settled: every other replica has stored a list that contains it, and none can become the
 * primary without asking it.
 *
 * Addresses of nodes that left the list are kept: an old primary that was forgotten and comes back all
 * the same has to hear that there is another one.
 */
import { isId } from '../../base/id.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { DurableJsonFile, readDurableJson } from '../../env/disk/durable-file.ts';

export interface Member {
  readonly nodeId: string;
  readonly name: string;
  /** Where other nodes reach it. */
  readonly url: string;
  /** True once no promotion can miss it; absent, as in lists of version 0.1, where that is not known. */
  readonly isSettled?: boolean;
  /**
   * What kinds of writes it knows: see `protocol/write-level`. Absent where it has not said so to a primary
   * that asks.
   */
  readonly writeLevel?: number;
}

/**
 * What a node may be called, and where it may be. Neither grows when it is written as JSON, so that the
 * longest list fits a control frame.
 */
export const MEMBER_NAME = /^[\w.-]{1,128}$/;
export const MEMBER_URL = /^https?:\/\/[!#-[\]-~]{1,256}$/;

/** Reads a list that a peer has sent, and leaves out whatever else is in it. Undefined where it is none. */
export function parseMembers(value: unknown): readonly Member[] | undefined {
  if (!Array.isArray(value) || value.length > LIMITS.membersMax || !value.every(isMember)) return undefined;
  if (new Set(value.map(({ nodeId }) => nodeId)).size < value.length) return undefined;
  return value.map(({ nodeId, name, url, isSettled, writeLevel }) => ({
    nodeId,
    name,
    url,
    ...(isSettled === true && { isSettled }),
    ...(isWriteLevel(writeLevel) && { writeLevel }),
  }));
}

function isMember(value: unknown): value is Member {
  const { nodeId, name, url } = (value ?? {}) as Partial<Record<keyof Member, unknown>>;
  return isId(nodeId) && matches(name, MEMBER_NAME) && matches(url, MEMBER_URL);
}

function isWriteLevel(value: unknown): boolean {
  return Number.isInteger(value) && (value as number) > 0 && (value as number) < 10_000;
}

function matches(value: unknown, pattern: RegExp): boolean {
  return typeof value === 'string' && pattern.test(value);
}

interface MemberListContent {
  readonly members: readonly Member[];
  readonly formerUrls: readonly string[];
}

const FILE_NAME = 'members.json';

export class MemberList {
  readonly #file: DurableJsonFile;
  #content: MemberListContent;
  /** A save that has not begun. */
  #nextSave: Promise<void> | undefined;
  /** What the file holds. */
  #saved: MemberListContent;
  readonly #listeners = new Set<() => void>();

  private constructor(file: DurableJsonFile, content: MemberListContent) {
    this.#file = file;
    this.#content = content;
    this.#saved = content;
  }

  static async load(disk: Disk, directory: string): Promise<MemberList> {
    const stored = (await readDurableJson(disk, directory, FILE_NAME)) as
      Partial<MemberListContent> | undefined;
    return new MemberList(new DurableJsonFile(disk, directory, FILE_NAME), {
      members: stored?.members ?? [],
      formerUrls: stored?.formerUrls ?? [],
    });
  }

  get all(): readonly Member[] {
    return this.#content.members;
  }

  /** Where nodes were that this one knew and does not count as members any more; oldest first. */
  get formerUrls(): readonly string[] {
    return this.#content.formerUrls;
  }

  get isSaved(): boolean {
    return this.#content === this.#saved;
  }

  /** Is it a member, with all that is said of it here, also after a crash? Whatever else is not saved yet. */
  hasSaved(member: Member): boolean {
    return [this.all, this.#saved.members].every((members) => members.some((known) => says(known, member)));
  }

  /**
   * Resolves once the member is in the durable list. A known id is updated where something else is said of
   * it.
   */
  async add({ nodeId, name, url, writeLevel }: Member): Promise<void> {
    const known = this.all.find((each) => each.nodeId === nodeId);
    if (known !== undefined && says(known, { nodeId, name, url, writeLevel })) return this.save();
    if (known === undefined && this.all.length >= LIMITS.membersMax) return;
    // Where it is settled it stays so: whoever has its old URL can't ask it, and therefore can't be promoted.
    const level = writeLevel ?? known?.writeLevel;
    const member = {
      nodeId,
      name,
      url,
      ...(known?.isSettled === true && { isSettled: true }),
      ...(level !== undefined && { writeLevel: level }),
    };
    return this.#change([...this.all.filter((each) => each.nodeId !== nodeId), member]);
  }

  /** All who are in the list now are known to every replica. */
  async settle(): Promise<void> {
    if (this.all.every((member) => member.isSettled === true)) return;
    return this.#change(this.all.map((member) => ({ ...member, isSettled: true })));
  }

  async remove(nodeId: string): Promise<void> {
    return this.#change(this.all.filter((each) => each.nodeId !== nodeId));
  }

  /** Takes over the primary's list. */
  async replace(members: readonly Member[]): Promise<void> {
    if (JSON.stringify(members) === JSON.stringify(this.all)) return this.save();
    return this.#change(members);
  }

  /** Somebody is at `url` who may never become a member: for instance the upstream that a new primary had. */
  async keepUrl(url: string): Promise<void> {
    this.#content = { members: this.all, formerUrls: this.#former([url], this.all) };
    return this.save();
  }

  #change(members: readonly Member[]): Promise<void> {
    const left = this.all
      .filter((member) => members.every((each) => each.nodeId !== member.nodeId))
      .map((member) => member.url);
    this.#content = { members, formerUrls: this.#former(left, members) };
    for (const listener of this.#listeners) listener();
    return this.save();
  }

  #former(more: readonly string[], members: readonly Member[]): readonly string[] {
    const urls = new Set([...this.formerUrls.filter((url) => !more.includes(url)), ...more]);
    for (const { url } of members) urls.delete(url);
    return [...urls].slice(-LIMITS.formerUrlsMax);
  }

  /**
   * One that failed is made again. All changes that come while one is under way share the next, however many
   * a peer sends.
   */
  save(): Promise<void> {
    this.#nextSave ??= this.#file.write(
      () => {
        this.#nextSave = undefined;
        return this.isSaved ? undefined : this.#content;
      },
      (content) => {
        this.#saved = content;
      },
    );
    return this.#nextSave;
  }

  set onDiskFailed(listener: DurableJsonFile['onDiskFailed']) {
    this.#file.onDiskFailed = listener;
  }

  /** See `DurableJsonFile.close`. */
  close(): Promise<void> {
    return this.#file.close();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

/** Whether a list has all of this already. What is not said of it may be anything. */
function says(
  known: Member,
  {
    nodeId,
    name,
    url,
    writeLevel = known.writeLevel,
  }: Omit<Member, 'writeLevel'> & { readonly writeLevel?: number | undefined },
): boolean {
  return (
    known.nodeId === nodeId && known.name === name && known.url === url && known.writeLevel === writeLevel
  );
}

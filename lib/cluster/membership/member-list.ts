/**
 * Stores the list of the cluster's nodes. The primary adds replicas as they connect, and every node saves a
 * copy.
 *
 * A member is "settled" when every other replica (with an arbiter, every holder) has saved a list that
 * contains it. Only settled members count toward acknowledging a write. The target of a failover asks only
 * the members that it knows, so it could miss a write that only an unlisted member has.
 *
 * The URLs of removed members are kept too, so that a removed primary that comes back can be told which node
 * has replaced it.
 */
import * as v from 'valibot';
import { LIMITS } from '../../base/limits.ts';
import { ID } from '../../base/schema.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { DurableJsonFile, readValidatedJson } from '../../env/disk/durable-file.ts';

export interface Member {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  readonly isSettled?: boolean;
  /** Absent until a primary has recorded it. */
  readonly writeLevel?: number;
}

/**
 * Names and URLs contain no character that JSON would escape, so that even the longest member list fits in
 * one control frame of the replication stream.
 */
export const MEMBER_NAME = /^[\w.-]{1,128}$/;
export const MEMBER_URL = /^https?:\/\/[!#-[\]-~]{1,256}$/;

const WRITE_LEVEL = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(9_999));

/** An invalid `isSettled` or `writeLevel` is dropped, and the member is accepted. */
const MEMBER = v.pipe(
  v.object({
    nodeId: ID,
    name: v.pipe(v.string(), v.regex(MEMBER_NAME)),
    url: v.pipe(v.string(), v.regex(MEMBER_URL)),
    isSettled: v.optional(v.unknown()),
    writeLevel: v.optional(v.unknown()),
  }),
  v.transform(({ isSettled, writeLevel, ...identity }): Member => ({
    ...identity,
    ...(isSettled === true && { isSettled }),
    ...(v.is(WRITE_LEVEL, writeLevel) && { writeLevel }),
  })),
);

/** A member list from a peer. */
export const MEMBERS = v.pipe(
  v.array(MEMBER),
  v.maxLength(LIMITS.membersMax),
  v.check((members) => new Set(members.map(({ nodeId }) => nodeId)).size === members.length),
);

interface MemberListContent {
  readonly members: readonly Member[];
  readonly formerUrls: readonly string[];
}

/**
 * This is less strict than `MEMBERS`, because the files of every release must still open. For example,
 * release 0.1 did not write `formerUrls`.
 */
const CONTENT = v.object({
  members: v.optional(
    v.array(
      v.object({
        nodeId: v.string(),
        name: v.string(),
        url: v.string(),
        isSettled: v.exactOptional(v.boolean()),
        writeLevel: v.exactOptional(v.number()),
      }),
    ),
    [],
  ),
  formerUrls: v.optional(v.array(v.string()), []),
});

const FILE_NAME = 'members.json';

export class MemberList {
  readonly #file: DurableJsonFile;
  #content: MemberListContent;
  #saved: MemberListContent;
  readonly #listeners = new Set<() => void>();

  private constructor(file: DurableJsonFile, content: MemberListContent) {
    this.#file = file;
    this.#content = content;
    this.#saved = content;
  }

  static async load(disk: Disk, directory: string): Promise<MemberList> {
    const stored = await readValidatedJson(disk, directory, FILE_NAME, CONTENT);
    return new MemberList(
      new DurableJsonFile(disk, directory, FILE_NAME),
      stored ?? { members: [], formerUrls: [] },
    );
  }

  get all(): readonly Member[] {
    return this.#content.members;
  }

  /** Oldest first. */
  get formerUrls(): readonly string[] {
    return this.#content.formerUrls;
  }

  get isSaved(): boolean {
    return this.#content === this.#saved;
  }

  /** Returns true if both the current list and the saved list contain this member with the same fields. */
  hasSaved(member: Member): boolean {
    return [this.all, this.#saved.members].every((members) =>
      members.some((known) => matches(known, member)),
    );
  }

  /** Adds or updates a member. Resolves once the list is durable. */
  async add({ nodeId, name, url, writeLevel }: Member): Promise<void> {
    const known = this.all.find((each) => each.nodeId === nodeId);
    if (known !== undefined && matches(known, { nodeId, name, url, writeLevel })) return this.save();
    if (known === undefined && this.all.length >= LIMITS.membersMax) return;
    // A member stays settled when its URL changes. A replica with only the old URL still knows that the
    // member exists. It fails to reach the member, so only a forced promotion succeeds.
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

  /** Settles all members. Call this only once the replicas have saved the current list. */
  async settle(): Promise<void> {
    if (this.all.every((member) => member.isSettled === true)) return;
    return this.#change(this.all.map((member) => ({ ...member, isSettled: true })));
  }

  async remove(nodeId: string): Promise<void> {
    return this.#change(this.all.filter((each) => each.nodeId !== nodeId));
  }

  /** Replaces this node's list with the primary's list. */
  async replace(members: readonly Member[]): Promise<void> {
    if (JSON.stringify(members) === JSON.stringify(this.all)) return this.save();
    return this.#change(members);
  }

  /**
   * Adds a URL to `formerUrls`. The node need not have been a member: a new primary keeps its old upstream.
   */
  async keepUrl(url: string): Promise<void> {
    this.#content = { members: this.all, formerUrls: this.#withFormerUrls([url], this.all) };
    return this.save();
  }

  #change(members: readonly Member[]): Promise<void> {
    const left = this.all
      .filter((member) => members.every((each) => each.nodeId !== member.nodeId))
      .map((member) => member.url);
    this.#content = { members, formerUrls: this.#withFormerUrls(left, members) };
    for (const listener of this.#listeners) listener();
    return this.save();
  }

  #withFormerUrls(more: readonly string[], members: readonly Member[]): readonly string[] {
    const urls = new Set([...this.formerUrls.filter((url) => !more.includes(url)), ...more]);
    for (const { url } of members) urls.delete(url);
    return [...urls].slice(-LIMITS.formerUrlsMax);
  }

  /**
   * Saves the list if it differs from the file, so another call retries a failed save. The changes that
   * arrive during one save share the next, so a peer cannot queue up unbounded work.
   */
  save(): Promise<void> {
    return this.#file.writeLatest(
      () => (this.isSaved ? undefined : this.#content),
      (content) => (this.#saved = content),
    );
  }

  set onDiskFailed(listener: DurableJsonFile['onDiskFailed']) {
    this.#file.onDiskFailed = listener;
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

/** Compares `writeLevel` only if it is given. */
function matches(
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

export function namesOf(members: readonly Pick<Member, 'name'>[]): string {
  return members.map(({ name }) => name).join(', ');
}

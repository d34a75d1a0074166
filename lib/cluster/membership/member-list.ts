/**
 * Stores the list of the cluster's nodes. The primary adds replicas as they connect, and every node saves a
 * copy.
 *
 * A member is "settled" when every other replica has saved a list that contains it. Only settled members
 * count toward acknowledging a write. The reason is that, in a failover, the candidate for primary contacts
 * only the members in its own list. It could miss a write that only an unlisted member holds.
 *
 * The URLs of removed members are kept too. If a removed primary comes back, it can then be told which node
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
  /** The URL at which other nodes reach this member. */
  readonly url: string;
  /** True once every replica has saved a list that contains this member, so that no promotion can miss it. */
  readonly isSettled?: boolean;
  /**
   * The newest version of the log's operation format that the member can decode: see `protocol/write-level`.
   * It is absent until a primary has recorded it.
   */
  readonly writeLevel?: number;
}

/**
 * These patterns restrict the names and URLs of members. They allow no character that JSON would escape, so
 * that even the longest member list fits in one control frame of the replication stream.
 */
export const MEMBER_NAME = /^[\w.-]{1,128}$/;
export const MEMBER_URL = /^https?:\/\/[!#-[\]-~]{1,256}$/;

const WRITE_LEVEL = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(9_999));

/**
 * Validates a member. If `isSettled` or `writeLevel` is invalid, the member is accepted without that field.
 */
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

/** Validates a member list from a peer. No node id may occur twice. */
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
 * Validates members.json. Files from every earlier release must still open, so this is less strict than the
 * check of a list received from a peer. For example, `formerUrls` is optional because release 0.1 did not
 * write it.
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
  /** The content that was last written to the file. */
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

  /** Returns the URLs of nodes that are no longer members, oldest first. */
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

  /** Adds a member, or updates the member with the same node id. Resolves once the list is durable. */
  async add({ nodeId, name, url, writeLevel }: Member): Promise<void> {
    const known = this.all.find((each) => each.nodeId === nodeId);
    if (known !== undefined && matches(known, { nodeId, name, url, writeLevel })) return this.save();
    if (known === undefined && this.all.length >= LIMITS.membersMax) return;
    // A member keeps its `isSettled` flag when its URL changes. This is safe even if a replica that has only
    // the old URL tries to become the primary. That replica still knows that the member exists. It fails to
    // reach the member, so the promotion is refused unless an operator forces it.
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

  /**
   * Marks all members as settled, so that they count toward acknowledging writes. Every replica must have
   * saved the current list before this call.
   */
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
   * Remembers a node's URL in `formerUrls`, so that the node can later be told who the primary is. The node
   * need not have been a member. For example, a new primary remembers the node that it used to follow.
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
   * Saves the list if it differs from the file. Calling this method again therefore retries a failed save.
   *
   * All changes that arrive during one save are written together by the next save, so a peer cannot queue up
   * unbounded work.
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

  /** Closes the list's file: see `DurableJsonFile.close`. */
  close(): Promise<void> {
    return this.#file.close();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

/**
 * Returns true if `known` has the given id, name, URL and log format version (`writeLevel`). The version is
 * compared only if it is given.
 */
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

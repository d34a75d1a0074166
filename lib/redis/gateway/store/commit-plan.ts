/**
 * Plans the write requests (batches) that commit a Redis transaction. Almost always, one request is enough.
 * This module is pure.
 */
import { MIB } from '../../../base/limits.ts';
import { COMMAND_LIMITS } from '../../evaluator/limits.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { PAGE_OPERATIONS_MAX } from '../../evaluator/run/bulk-script.ts';
import type { Evaluation } from '../../evaluator/run/evaluate.ts';
import type { Rows } from '../../evaluator/view/view.ts';
import { conditionalOperations } from './batch-operations.ts';
import type { Operation } from './cluster.ts';
import type { FetchedRows } from './database.ts';
import { type KeyLayout, sendable } from '../../evaluator/stored/key-layout.ts';

export interface CommitPlan {
  /**
   * The write requests to send before the commit, if the new pages (parts of large collections) don't fit in
   * the commit request. Readers can't reach these pages until the commit links them into their collections.
   * Each request is built only when needed, to spread the CPU work.
   */
  readonly pagesAhead: readonly (() => Operation[])[];
  /**
   * The batch that commits the transaction. It is sent last, and succeeds only if the rows that the commands
   * have read are unchanged.
   */
  readonly guarded: readonly Operation[];
}

interface NewPage {
  readonly key: string;
  readonly value: Bytes;
}

/**
 * New collection pages up to this total size are sent in the request that commits the transaction. More pages
 * are uploaded in advance, because one large request would delay other clients' writes too long.
 */
const GUARDED_PAGE_BYTES_MAX = 4 * MIB;
const PART_BYTES = MIB;

export function planCommit(layout: KeyLayout, rows: FetchedRows, evaluation: Evaluation): CommitPlan {
  const { reads, writes } = evaluation;
  const roots = conditionalOperations(
    layout,
    [...new Set([...reads.keys(), ...writes.keys()])],
    rows,
    evaluation,
  );
  const pages: NewPage[] = [];
  const replacedKeys: string[] = [];
  for (const [key, item] of writes) {
    item?.pages?.forEach((value, id) => pages.push({ key: layout.pageKey(key, id), value }));
    item?.replacedIds?.forEach((id) => replacedKeys.push(layout.pageKey(key, id)));
  }
  const goAhead = inParts(pages, GUARDED_PAGE_BYTES_MAX).length > 1;
  // A large write uploads a collection's new pages before it commits. Nothing references them until the
  // commit, so the primary may delete them as garbage. The commit must then fail. The primary deletes the
  // oldest pages first, so the commit only checks that the first pages that it uploaded still exist.
  //
  // As a second safeguard, the primary rejects a collection with missing pages. Release 0.31 lacks this
  // safeguard. If the primary may run that release, the commit checks as many pages as fit into the request.
  const checkedCount = mayAcceptMissingPages(rows) ? PAGE_OPERATIONS_MAX : COMMAND_LIMITS.partPages;
  const forPages = goAhead
    ? pages.slice(0, checkedCount).map(({ key }): Operation => ({ check: key, ifMatch: '*' }))
    : pages.map(putOf);
  // This write makes some of the collections' old pages obsolete (`replacedKeys`). Delete them in the same
  // request if it has room. Otherwise leave them to the primary's garbage collection.
  const hasRoom = forPages.length + roots.length + replacedKeys.length <= PAGE_OPERATIONS_MAX;
  return {
    pagesAhead: goAhead ? inParts(pages, PART_BYTES).map((part) => () => part.map(putOf)) : [],
    guarded: [...forPages, ...roots, ...(hasRoom ? replacedKeys.map((del) => ({ del })) : [])],
  };
}

/**
 * Returns true if the primary may be running release 0.31. That release stores a large collection without
 * checking that all its pages exist.
 *
 * Consumer groups are newer than 0.31. So if all nodes support them (`allowsGroups`), no node runs 0.31.
 */
function mayAcceptMissingPages({ paging }: Rows): boolean {
  return paging?.allowsGroups !== true;
}

function putOf({ key, value }: NewPage): Operation {
  return { set: key, value: sendable(value) };
}

function inParts(pages: readonly NewPage[], partBytes: number): NewPage[][] {
  const parts: NewPage[][] = [];
  let bytes = Infinity;
  for (const page of pages) {
    if (bytes + page.value.length > partBytes || parts.at(-1)!.length === PAGE_OPERATIONS_MAX) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)!.push(page);
    bytes += page.value.length;
  }
  return parts;
}

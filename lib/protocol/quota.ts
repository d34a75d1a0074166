/** The quotas of access tokens, and their use as `GET /status` shows it. */
import type { AccessToken } from './access-token.ts';

export interface Quota {
  /** The name of the tokens that share the quota. */
  readonly name: string;
  /** No prefix lies within another, so no key counts twice. */
  readonly prefixes: readonly string[];
  readonly quotaBytes: number;
}

export interface QuotaStatus {
  readonly name: string;
  readonly quotaBytes: number;
  /** The bytes of keys and values under the prefixes, whichever token has written them. */
  readonly usedBytes: number;
  /** True during the first count after a start or a new prefix. `usedBytes` is too low until it ends. */
  readonly isCounting: boolean;
  /** The requests that this node has refused because of the quota. */
  readonly refusals: number;
}

/** Tokens of one name, as during a rotation, share one quota: that of the last, over the prefixes of all. */
export function quotasOf(tokens: readonly AccessToken[] = []): readonly Quota[] {
  const bounded = tokens.filter(({ quotaBytes }) => quotaBytes !== undefined);
  return Array.from(
    Map.groupBy(bounded, ({ name }) => name!),
    ([name, named]) => ({
      name,
      prefixes: outermost(named.flatMap(({ prefixes }) => prefixes!)),
      quotaBytes: named.at(-1)!.quotaBytes!,
    }),
  );
}

function outermost(prefixes: readonly string[]): readonly string[] {
  return [...new Set(prefixes)].filter(
    (prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)),
  );
}

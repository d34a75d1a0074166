/** The scopes of access tokens, and which scope includes which. */

/** The scopes, most powerful first. `shiplog token new` creates tokens in this order. */
export const SCOPES = ['admin', 'replication', 'client-write', 'client-read', 'monitor'] as const;
export type Scope = (typeof SCOPES)[number];

export interface AccessToken {
  readonly scope: Scope;
  readonly secret: string;
  /** Says in the node's log who has made a request. Tokens that replace each other share their name. */
  readonly name?: string;
  /** Limits the token to the keys that begin with one of these. Neither the list nor a prefix is empty. */
  readonly prefixes?: readonly string[];
  /** While keys and values under the prefixes take this many bytes or more, the token may add no data. */
  readonly quotaBytes?: number;
}

/** The scopes whose tokens may be limited to prefixes. The others concern the whole cluster. */
export const LIMITABLE_SCOPES: readonly Scope[] = ['client-write', 'client-read'];

/** The other scopes that each scope grants. */
const INCLUDED: Readonly<Record<Scope, readonly Scope[]>> = {
  admin: SCOPES,
  replication: ['client-read', 'monitor'],
  'client-write': ['client-read', 'monitor'],
  'client-read': ['monitor'],
  monitor: [],
};

export function covers(held: Scope, needed: Scope): boolean {
  return held === needed || INCLUDED[held].includes(needed);
}

/** Returns what users call a token: its name, or else its scope. */
export function labelOf({ name, scope }: AccessToken): string {
  return name ?? scope;
}

export function isScope(text: unknown): text is Scope {
  return (SCOPES as readonly unknown[]).includes(text);
}

/**
 * A certificate names a scope by one of these prefixes. Releases before 1.2 know only the URN. But LibreSSL 3.3, which
 * macOS ships, rejects a certificate that has a URI without a host.
 */
export const SCOPE_URIS = { url: 'shiplog://scope/', urn: 'urn:shiplog:scope:' } as const;

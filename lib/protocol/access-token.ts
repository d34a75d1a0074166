/** Who may do what on a node that has tokens. */

/** From the one that may do most; `shiplog token new` makes them in this order. */
export const SCOPES = ['admin', 'replication', 'client-write', 'client-read', 'monitor'] as const;
export type Scope = (typeof SCOPES)[number];

export interface AccessToken {
  readonly scope: Scope;
  readonly secret: string;
}

/**
 * Nodes read each other's status; whoever writes reads what was written. Whoever reads keys may know how the
 * node is.
 */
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

export function isScope(text: unknown): text is Scope {
  return (SCOPES as readonly unknown[]).includes(text);
}

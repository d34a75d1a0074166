import { expect } from 'chai';
import { judgeOldTokens } from '../../../lib/tools/installer/old-token-use.ts';
import type { Scope } from '../../../lib/protocol/access-token.ts';
import type { TokenTraffic } from '../../../lib/protocol/traffic-document.ts';

describe('judgeOldTokens', () => {
  const use = (idleMs: number | null, ...logReaders: string[]): TokenTraffic => ({
    token: 'shop',
    idleMs,
    address: '10.0.0.7',
    logReaders,
  });

  function kindsOf(
    uses: TokenTraffic[] | undefined,
    scope: Scope = 'client-write',
    windowMs = 60_000,
  ): string[] {
    const tokens = ['old', 'new'].map((secret) => ({ scope, name: 'shop', secret }));
    const machine = { name: 'node1', tokens, oldSecrets: ['old'], nodeNames: ['node1', 'node2'] };
    return judgeOldTokens(machine, { windowMs, ...(uses && { tokens: uses }) }).map(({ kind }) => kind);
  }

  it('counts only the old token, and as in use only for a minute', () => {
    expect(kindsOf([use(null), use(0)])).to.deep.equal([]);
    expect(kindsOf([use(59_000), use(null)])).to.deep.equal(['in-use']);
    expect(kindsOf([use(60_000), use(0)])).to.deep.equal(['used-earlier']);
  });

  it("tells the cluster's nodes from other followers", () => {
    expect(kindsOf([use(0, 'node2'), use(null)], 'replication')).to.deep.equal([]);
    expect(kindsOf([use(0, 'node2', 'embedded'), use(null)], 'replication')).to.deep.equal(['in-use']);
  });

  it('does not rely on a node that lists no tokens, has other tokens, or has just started', () => {
    expect(kindsOf(undefined)).to.deep.equal(['unknown']);
    expect(kindsOf([use(null), use(0), use(0)])).to.deep.equal(['unknown']);
    expect(kindsOf([use(null), use(0)], 'client-write', 5_000)).to.deep.equal(['unknown']);
  });
});

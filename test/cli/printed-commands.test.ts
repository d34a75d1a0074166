import { expect } from 'chai';
import { type PlannedNode, curlLines } from '../../lib/cli/local-cluster/cluster-plan.ts';
import { welcomePage } from '../../lib/http/answer/welcome-page.ts';
import type { NodeStatus } from '../../lib/protocol/status-document.ts';

describe('a printed call of curl', () => {
  const url = 'http://[::1]:4455';

  it('quotes the URL of an IPv6 address, which a shell would take for a pattern', () => {
    expect(welcomePage({ url } as NodeStatus)).to.include(`curl '${url}/get/greeting'`);
    for (const line of curlLines([{ url } as PlannedNode])) expect(line).to.include(` '${url}/`);
  });
});

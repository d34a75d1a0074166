import { POWER_REQUIREMENTS } from '../faults/power.ts';
import type { Row } from '../runner/row.ts';
import { runCampaign } from './campaign.ts';

export const gateway: Row = {
  name: 'gateway',
  summary: 'a site uses all features and an operator all commands, while nodes and gateways fail',
  requirements: ['ip', 'nft', 'etcd', ...POWER_REQUIREMENTS],
  rounds: { full: 36, release: 18, short: 2 },
  judgesTime: true,
  isOneCluster: true,
  run: runCampaign,
};

import type { Row } from '../runner/row.ts';
import { runCampaign } from './campaign.ts';

export const gateway: Row = {
  name: 'gateway',
  summary: 'a site uses all features and an operator all commands, while nodes and gateways fail',
  requirements: ['root', 'ip', 'nft', 'etcd'],
  rounds: { full: 32, release: 16, short: 2 },
  judgesTime: true,
  isOneCluster: true,
  run: runCampaign,
};

import { runFailoverCampaign } from '../runner/failover-campaign.ts';
import type { Row } from '../runner/row.ts';
import { SureReads } from '../clients/sure-reads.ts';

export const failoverAckStep: Row = {
  name: 'failover-ack-step',
  summary: 'the same at ack=step, and each write that was answered is read from another node at once',
  requirements: [],
  rounds: { full: 100, release: 8, short: 1 },
  run: (context) =>
    runFailoverCampaign(
      { ...context, nodeEnvironment: { ...context.nodeEnvironment, SHIPLOG_ACK_DEFAULT: 'step' } },
      {
        ack: 'step',
        mayBeSetAside: false,
        isCutOff: () => false,
        sureReads: new SureReads(context.random.fork()),
      },
    ),
};

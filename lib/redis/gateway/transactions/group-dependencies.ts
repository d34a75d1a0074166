import type { Environment } from '../../../env/environment.ts';
import type { ScriptCache } from '../../evaluator/lua/script-cache.ts';
import type { CommandClock } from '../../evaluator/run/command-clock.ts';
import type { ScriptThread } from '../../evaluator/run/script-thread.ts';
import type { ScoreCache } from '../../evaluator/stored/score-cache.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import type { Cluster } from '../store/cluster.ts';
import type { ExpectedDeclines } from './expected-declines.ts';
import type { ReadSources } from './read-set.ts';
import type { SizeWatch } from './size-watch.ts';
import type { WholeReads } from './whole-reads.ts';

export interface GroupDependencies extends Pick<Environment, 'clock'>, ReadSources {
  readonly cluster: Cluster;
  readonly scripts: ScriptCache;
  readonly scriptThread: ScriptThread;
  /** For scripts that read much or fetch rows on demand, so that they don't delay short ones. */
  readonly longScriptThread: ScriptThread;
  readonly scoreCache?: ScoreCache;
  readonly wholeReads: WholeReads;
  readonly commandClock: CommandClock;
  readonly sizeWatch: SizeWatch;
  readonly expectedDeclines: ExpectedDeclines;
  readonly leafBytes: number;
  readonly stats: GatewayStats;
  readonly warn: (message: string, topic?: string) => void;
}

/** Runs the task that the flags of `shiplog init` choose. A subcommand translates itself into these flags. */
import type { Option } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import type { Scope } from '../../protocol/access-token.ts';
import type { CommandContext } from '../command-context.ts';
import { ClusterTokens, type TokenRights } from './cluster-tokens.ts';
import {
  type NewClusterFlags,
  addMachines,
  renewCertificates,
  replacePackage,
  restoreCluster,
  setUpCluster,
} from './init-actions.ts';
import { NodeRestart } from './node-restart.ts';
import type { RestoreFlags } from './order-restore.ts';
import { removeMachines } from './remove-machines.ts';
import type { WhenInUse } from './retirement-check.ts';

export interface InitFlags extends NewClusterFlags, RestoreFlags {
  readonly add?: boolean;
  readonly renew?: boolean;
  readonly dir: string;
  readonly days: number;
  readonly listen?: string;
  readonly remove?: boolean;
  readonly addToken?: string;
  readonly changeToken?: string;
  readonly rotateToken?: readonly string[];
  readonly retireTokens?: boolean;
  /** Only the subcommand sets this. The flag --retire-tokens always goes on with a warning. */
  readonly whenInUse?: WhenInUse;
  readonly revokeToken?: readonly string[];
  readonly scope?: Scope;
  readonly prefix?: readonly string[];
  readonly quota?: number;
  readonly beforeRestart?: string;
  readonly afterRestart?: string;
  readonly wait?: number;
}

type FlagName = keyof InitFlags;

const TOKEN_RIGHTS: readonly FlagName[] = ['scope', 'prefix', 'quota'];
const TOKEN_TASKS: readonly FlagName[] = [
  'addToken',
  'changeToken',
  'rotateToken',
  'retireTokens',
  'revokeToken',
];

export async function runTask(
  context: CommandContext,
  systemdDirectory: string,
  machines: readonly string[],
  flags: InitFlags,
): Promise<void> {
  const options = {
    directory: flags.dir,
    systemdDirectory,
    days: flags.days,
    listenAddress: flags.listen,
  };
  if (flags.beforeRestart !== undefined) {
    await (await NodeRestart.open(context, flags.beforeRestart)).prepare(flags.wait ?? 0);
  } else if (flags.afterRestart !== undefined) {
    await (await NodeRestart.open(context, flags.afterRestart)).finish(flags.wait ?? 0);
  } else if (TOKEN_TASKS.some((task) => task in flags)) {
    await changeTokens(await ClusterTokens.open(context, options), flags);
  } else if (flags.restore !== undefined) await restoreCluster(context, options, machines, flags);
  else if (flags.add === true) await addMachines(context, options, machines);
  else if (flags.remove === true) await removeMachines(context, options, machines);
  else if (flags.renew === true) await renewCertificates(context, options, machines);
  else if (isUpgrade(machines, flags)) await replacePackage(context, options, flags.package!);
  else await setUpCluster(context, options, machines, flags);
}

/** Refuses what the chosen task would ignore. */
export function checkFlags(given: readonly Option[], machines: readonly string[], flags: InitFlags): void {
  const isAmong = (option: Option, names: readonly string[]): boolean =>
    names.includes(option.attributeName());
  const refuse = (message: string): never => {
    throw new ShiplogError('bad-flag', message);
  };
  if (flags.cluster !== undefined && flags.restore === undefined) {
    refuse('--cluster names the cluster to restore: use `init restore`');
  }
  const right = given.find((option) => isAmong(option, TOKEN_RIGHTS));
  if (right !== undefined && (flags.addToken ?? flags.changeToken) === undefined) {
    refuse(`${right.long} needs \`init add-token\` or \`init change-token\``);
  }
  const tasks = [...TOKEN_TASKS, 'remove', ...(isUpgrade(machines, flags) ? ['package'] : [])];
  const task = given.find((option) => isAmong(option, tasks));
  if (task === undefined) return;
  const other = given.find((option) => option !== task && !isAmong(option, ['dir', ...TOKEN_RIGHTS]));
  if (other !== undefined) refuse(`for an existing cluster, ${task.long} cannot be used with ${other.long}`);
  if (isAmong(task, TOKEN_TASKS) && machines.length > 0) refuse(`${task.long} takes no further argument`);
}

function isUpgrade(machines: readonly string[], flags: InitFlags): boolean {
  return flags.package !== undefined && flags.restore === undefined && machines.length === 0;
}

function changeTokens(tokens: ClusterTokens, flags: InitFlags): Promise<void> {
  const { scope, prefix: prefixes, quota: quotaBytes } = flags;
  const rights: TokenRights = {
    ...(scope !== undefined && { scope }),
    ...(prefixes !== undefined && { prefixes }),
    ...(quotaBytes !== undefined && { quotaBytes }),
  };
  if (flags.addToken !== undefined) return tokens.add(flags.addToken, rights);
  if (flags.changeToken !== undefined) return tokens.change(flags.changeToken, rights);
  if (flags.rotateToken !== undefined) return tokens.rotate(flags.rotateToken);
  if (flags.revokeToken !== undefined) return tokens.revoke(flags.revokeToken);
  return tokens.retire(flags.whenInUse ?? 'warn');
}

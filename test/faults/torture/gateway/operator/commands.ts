/** Each command of `shiplog` is in one of these two lists. A command that reads or writes data belongs in the first. */

/** A run through all faults fails unless each of these has succeeded. */
export const OPERATOR_COMMANDS = [
  'get',
  'set',
  'touch',
  'del',
  'incr',
  'edit',
  'keys',
  'du',
  'watch',
  'history',
  'export',
  'import',
  'undo',
  'restore',
  'archive list',
  'archive verify',
  'snapshot save',
  'snapshot restore',
  'verify',
  'wal dump',
  'wal verify',
  'salvage list',
  'salvage show',
  'salvage apply',
  'salvage done',
  'promote',
] as const;

export type OperatorCommand = (typeof OPERATOR_COMMANDS)[number];

/** A reason also covers the subcommands of its command. */
export const EXCUSED_COMMANDS: Readonly<Record<string, string>> = {
  serve: 'The rig runs it for each node, and for each restored backup.',
  redis: 'The rig runs it for each gateway.',
  cluster: 'It only starts nodes and a gateway.',
  init: 'It writes the files of an installation, and reaches no node.',
  config: 'It prints options.',
  token: 'It prints new tokens.',
  completion: 'It prints a script for the shell.',
  status: 'It reads the state of nodes, and no keys.',
  top: 'It reads the counters of requests, and no stored data.',
  bench: 'It sends plain writes to keys of its own, and would starve the clients whose rates are judged.',
  failover:
    'It changes only the record in the arbiter. A pause would stop the failovers that the faults need.',
  forget: 'It changes only the list of members, and needs a node that is gone for good.',
  rejoin: 'It needs a diverged node. With an arbiter and no forced promotion, nodes rejoin by themselves.',
  upgrade: 'It has nothing to do in a new cluster, which has all formats from the start.',
};

import { Wire, itemsOf } from '../wire.ts';

export interface CommandInfo {
  readonly flags: readonly string[];
  /** Holds the arity, the positions of the first and the last key, and the step between keys. */
  readonly shape: readonly number[];
}

export type CommandInfos = ReadonlyMap<string, CommandInfo>;

/** Asks a server what it says about commands. Those that it does not know are left out. */
export async function commandInfosOf(port: number, names: readonly string[]): Promise<CommandInfos> {
  using wire = new Wire(port);
  const [reply] = await wire.pipeline([['COMMAND', 'INFO', ...names]]);
  const infos = new Map<string, CommandInfo>();
  for (const [index, item] of itemsOf(reply!).entries()) {
    const [, arity, flags, firstKey, lastKey, keyStep] = itemsOf(item);
    if (flags === undefined) continue;
    infos.set(names[index]!, {
      flags: itemsOf(flags).map((flag) => flag.slice(1).trimEnd()),
      shape: [arity, firstKey, lastKey, keyStep].map((integer) => Number(integer!.slice(1))),
    });
  }
  return infos;
}

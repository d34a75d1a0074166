import { type Bytes, ReplyError } from '../resp/reply.ts';
import { onlyCompiled } from './script-cache.ts';

/** Only `no-writes` has an effect. The other flags are accepted for compatibility. */
const FLAGS = new Set(['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys']);
/** SCRIPT LOAD puts this in front of a script, and so in front of its shebang. */
const LOAD_PREFIX = onlyCompiled('');

export interface Script {
  /** The Lua code. A shebang is replaced by an empty line, so that line numbers in errors stay correct. */
  readonly body: Bytes;
  readonly isReadOnly: boolean;
}

/**
 * Reads a first line such as `#!lua flags=no-writes`, if there is one.
 * @throws ReplyError if it is malformed.
 */
export function parseShebang(source: Bytes): Script {
  const prefix = source.startsWith(LOAD_PREFIX) ? LOAD_PREFIX : '';
  if (!source.startsWith('#!', prefix.length)) return { body: source, isReadOnly: false };
  const lineEnd = source.indexOf('\n');
  if (lineEnd < 0) throw new ReplyError('ERR Invalid script shebang');
  const line = source.slice(prefix.length + '#!'.length, lineEnd);
  const [engine = '', ...options] = line.trimEnd().split(/\s+/);
  const flags = options.flatMap(flagsOf);
  if (engine.toLowerCase() !== 'lua') throw new ReplyError(`ERR Could not find scripting engine '${engine}'`);
  return { body: prefix + source.slice(lineEnd), isReadOnly: flags.includes('no-writes') };
}

function flagsOf(option: string): string[] {
  if (!option.startsWith('flags=')) throw new ReplyError(`ERR Unknown lua shebang option: ${option}`);
  const flags = option === 'flags=' ? [] : option.slice('flags='.length).split(',');
  const unknown = flags.find((flag) => !FLAGS.has(flag));
  if (unknown !== undefined) throw new ReplyError(`ERR Unexpected flag in script shebang: ${unknown}`);
  return flags;
}

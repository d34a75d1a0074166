/** Plays a case against a server, which is Valkey or a gateway. */
import { Wire, itemsOf } from '../wire.ts';
import { type Case, MODES, type Mode, type Step, argvOf, commandNameOf } from './case-file.ts';
import { type CommandInfo, commandInfosOf } from './command-info.ts';

const TRANSACTION_COMMANDS = new Set(['multi', 'exec', 'discard', 'watch', 'quit']);
const SCRIPT = 'return redis.pcall(unpack(ARGV))';

interface Call {
  readonly step: Step;
  readonly mode: Mode;
}

export interface PlayedStep extends Call {
  readonly reply: string;
}

/** Plays the case once in each mode, on a new connection and an empty database 0. */
export async function play(port: number, { steps }: Case): Promise<PlayedStep[]> {
  const names = steps.map(commandNameOf);
  const infos = await commandInfosOf(port, [...names, ...steps.map(subcommandNameOf)]);
  const controlsTransactions = names.some((name) => TRANSACTION_COMMANDS.has(name));
  const played = [];
  for (const wanted of controlsTransactions ? (['resp2', 'resp3'] as const) : MODES) {
    using wire = new Wire(port);
    await wire.pipeline([['HELLO', wanted === 'resp3' ? '3' : '2'], ['FLUSHDB']]);
    const calls = steps.map((step) => {
      const info = infos.get(subcommandNameOf(step)) ?? infos.get(commandNameOf(step));
      return { step, mode: allows(info, wanted) ? wanted : 'resp2' };
    });
    // A lone command takes another path through the gateway than a pipeline, which is much cheaper.
    const pipelines = wanted === 'resp2' ? calls.map((call) => [call]) : [calls];
    for (const pipeline of pipelines) played.push(...(await send(wire, pipeline)));
  }
  return played;
}

/** Valkey keeps the flags of a command such as SCRIPT LOAD under the name `script|load`. */
function subcommandNameOf(step: Step): string {
  return argvOf(step).slice(0, 2).join('|');
}

function allows(info: CommandInfo | undefined, mode: Mode): boolean {
  if (mode !== 'multi' && mode !== 'lua') return true;
  return info !== undefined && !info.flags.includes(mode === 'multi' ? 'no_multi' : 'noscript');
}

async function send(wire: Wire, calls: readonly Call[]): Promise<PlayedStep[]> {
  const replies = await wire.pipeline(calls.flatMap(commandsOf));
  return calls.map(({ step, mode }) => {
    const reply = mode === 'multi' ? replyInMulti(replies.splice(0, 3)) : replies.shift()!;
    return { step, mode, reply: textOf(reply, step.isUnordered) };
  });
}

function commandsOf({ step, mode }: Call): string[][] {
  const argv = argvOf(step);
  if (mode === 'multi') return [['MULTI'], argv, ['EXEC']];
  return [mode === 'lua' ? ['EVAL', SCRIPT, '0', ...argv] : argv];
}

function replyInMulti([, queued, executed]: readonly string[]): string {
  if (queued!.startsWith('-')) return queued!;
  return executed!.startsWith('*1\r\n') ? itemsOf(executed!)[0]! : `EXEC gave ${executed}`;
}

/** Returns a reply as one line that keeps its types. Only the innermost lists lose their order. */
function textOf(reply: string, isUnordered: boolean): string {
  const type = reply[0]!;
  if (/^[$=]\d/.test(reply)) {
    const text = JSON.stringify(reply.slice(reply.indexOf('\r\n') + 2, -2)).replaceAll(
      /[\x7f-\x9f]/g,
      (control) => `\\u00${control.charCodeAt(0).toString(16)}`,
    );
    return type === '$' ? text : `=${text}`;
  }
  if (!isAggregate(reply)) return reply.slice(0, -2);
  const items = itemsOf(reply);
  const texts = items.map((item) => textOf(item, isUnordered));
  const entries = type === '%' ? pairsOf(texts) : texts;
  if (type === '~' || (isUnordered && !items.some(isAggregate))) entries.sort();
  return `${type === '*' ? '' : type}[${entries.join(', ')}]`;
}

function isAggregate(reply: string): boolean {
  return /^[*~%>]\d/.test(reply);
}

function pairsOf(texts: readonly string[]): string[] {
  return texts.flatMap((text, index) => (index % 2 === 0 ? [`${text}: ${texts[index + 1]}`] : []));
}

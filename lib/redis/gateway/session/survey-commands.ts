/** PUBSUB and CLIENT LIST, which cover the clients of all gateways through a survey (messages/surveys.ts). */
import { type Arguments, syntaxError, wrongArity } from '../../evaluator/commands/command.ts';
import { Glob } from '../../evaluator/commands/glob.ts';
import { type Reply, ReplyError, plainText } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { describeClient } from './client-description.ts';
import { checkChannelNames } from './name-counts.ts';
import { type Commands, type GatewayContext, type Session, keylessCommand } from './session.ts';

export const SURVEY_COMMANDS: Commands = { pubsub: keylessCommand(-2, pubsub) };

const CLIENT_TYPES = ['normal', 'pubsub', 'master', 'primary', 'replica', 'slave'];

/** Never change what a topic means: the asking gateway may run another release. */
export function answerSurvey(context: GatewayContext, [topic, ...args]: Argv): Argv {
  const { subscriptions } = context;
  switch (topic) {
    case 'channels':
    case 'shardchannels': {
      const glob = args[0] === undefined ? undefined : new Glob(args[0]);
      return subscriptions
        .namesOf(topic === 'channels' ? 'channel' : 'shard')
        .filter((name) => glob?.matches(name) ?? true);
    }
    case 'patterns':
      return subscriptions.namesOf('pattern');
    case 'subscribers':
      return args.map((name) => String(subscriptions.countOf('channel', name)));
    case 'shardsubscribers':
      return args.map((name) => String(subscriptions.countOf('shard', name)));
    case 'clients':
      return context
        .sessions()
        .filter((session) => args[0] === undefined || args[0] === typeOfClient(session))
        .map(describeClient);
    default:
      return [];
  }
}

/** CLIENT LIST [TYPE type | ID id [id ...]] */
export async function listClients(session: Session, [option, ...values]: Argv): Promise<Reply> {
  if (option === undefined) return plainText((await ask(session, ['clients'])).flat().join(''));
  if (/^type$/i.test(option) && values.length === 1) {
    const type = values[0]!.toLowerCase();
    if (!CLIENT_TYPES.includes(type)) throw new ReplyError(`ERR Unknown client type '${values[0]!}'`);
    return plainText((await ask(session, ['clients', type])).flat().join(''));
  }
  const hasIds = values.length > 0 && values.every((id) => /^\d+$/.test(id));
  if (!/^id$/i.test(option) || !hasIds) throw syntaxError();
  // Connection ids are local to a gateway, so CLIENT LIST ID does not query the other gateways.
  const ids = new Set(values.map(Number));
  const sessions = session.context.sessions().filter(({ id }) => ids.has(id));
  return plainText(sessions.map(describeClient).join(''));
}

/** PUBSUB CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT | SHARDCHANNELS [pattern] | SHARDNUMSUB [channel ...] */
async function pubsub(session: Session, [subcommand, ...args]: Arguments): Promise<Reply> {
  const { length } = args as Argv;
  const word = subcommand.toLowerCase();
  switch (word) {
    case 'channels':
    case 'shardchannels':
      if (length > 1) throw wrongArity(`pubsub|${word}`);
      // Throws for an invalid pattern, before other gateways get it.
      if (length === 1) void new Glob(args[0]);
      return [...new Set((await ask(session, [word, ...args])).flat())];
    case 'numpat':
      if (length > 0) throw wrongArity('pubsub|numpat');
      return new Set((await ask(session, ['patterns'])).flat()).size;
    case 'numsub':
    case 'shardnumsub': {
      checkChannelNames('channel', args);
      const answers = await ask(session, [word === 'numsub' ? 'subscribers' : 'shardsubscribers', ...args]);
      const countAt = (index: number): number =>
        answers.reduce((sum, counts) => sum + Number(counts[index] ?? 0), 0);
      return args.flatMap((name, index) => [name, countAt(index)]);
    }
    default:
      throw session.unknownSubcommand('PUBSUB', subcommand);
  }
}

function ask({ caller, context }: Session, question: Argv): Promise<Argv[]> {
  return caller.call('read', (options) => context.surveys.ask(question, options));
}

function typeOfClient({ subscriber }: Session): string {
  return subscriber.count > 0 ? 'pubsub' : 'normal';
}

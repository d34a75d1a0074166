/** The subcommands of CLIENT for client-side caching. */
import { parseInteger, syntaxError, wrongArity } from '../../evaluator/commands/command.ts';
import { OK, type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Session } from './session.ts';

const FLAGS = new Set(['optin', 'optout', 'noloop', 'bcast']);

/** CLIENT TRACKING ON | OFF [REDIRECT id] [OPTIN | OPTOUT] [NOLOOP] */
export function setTracking(session: Session, [state, ...options]: Argv): Reply {
  if (state === undefined) throw wrongArity('client|tracking');
  const { tracker } = session;
  const flags = new Set<string>();
  let target: Session | undefined;
  while (options.length > 0) {
    const option = options.shift()!.toLowerCase();
    if (option === 'redirect' && options.length > 0) {
      if (target !== undefined) {
        throw new ReplyError('ERR A client can only redirect to a single other client');
      }
      target = sessionWithId(session, Number(parseInteger(options.shift()!)));
    } else if (FLAGS.has(option) || (option === 'prefix' && options.shift() !== undefined)) flags.add(option);
    else throw syntaxError();
  }
  if (/^off$/i.test(state)) {
    tracker.stop();
    return OK;
  }
  if (!/^on$/i.test(state)) throw syntaxError();
  if (flags.has('bcast')) {
    throw session.refusal(
      "ERR Shiplog's gateway lacks the mode BCAST of CLIENT TRACKING: use the default mode",
    );
  }
  if (flags.has('prefix')) throw new ReplyError('ERR PREFIX option requires BCAST mode to be enabled');
  const [mode, otherMode] = (['optin', 'optout'] as const).filter((each) => flags.has(each));
  if (otherMode !== undefined) throw new ReplyError("ERR You can't specify both OPTIN mode and OPTOUT mode");
  if (mode !== undefined && mode !== (tracker.options?.mode ?? mode)) {
    throw new ReplyError(
      "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.",
    );
  }
  tracker.start({ redirectId: target?.id ?? 0, mode, isNoLoop: flags.has('noloop') }, target);
  return OK;
}

function sessionWithId({ context }: Session, id: number): Session {
  const found = context.sessions().find((each) => each.id === id);
  if (found !== undefined) return found;
  context.warn('CLIENT TRACKING names an unknown connection for REDIRECT: both have to use the same gateway');
  throw new ReplyError('ERR The client ID you want redirect to does not exist');
}

/** CLIENT CACHING YES | NO */
export function chooseCaching({ tracker }: Session, args: Argv): Reply {
  if (args.length !== 1) throw wrongArity('client|caching');
  if (tracker.options === undefined) {
    throw new ReplyError(
      'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    );
  }
  const choice = args[0]!.toUpperCase();
  if (choice !== 'YES' && choice !== 'NO') throw syntaxError();
  const mode = choice === 'YES' ? 'OPTIN' : 'OPTOUT';
  if (tracker.options.mode !== mode.toLowerCase()) {
    throw new ReplyError(
      `ERR CLIENT CACHING ${choice} is only valid when tracking is enabled in ${mode} mode.`,
    );
  }
  tracker.hasCachingChoice = true;
  return OK;
}

/** CLIENT GETREDIR */
export function redirectIdOf({ tracker }: Session): number {
  return tracker.options?.redirectId ?? -1;
}

/** CLIENT TRACKINGINFO */
export function describeTracking(session: Session): Reply {
  const { options, hasCachingChoice, isRedirectBroken } = session.tracker;
  const flags = [
    options === undefined ? 'off' : 'on',
    options?.mode,
    hasCachingChoice && (options?.mode === 'optin' ? 'caching-yes' : 'caching-no'),
    options?.isNoLoop === true && 'noloop',
    isRedirectBroken && 'broken_redirect',
  ].filter((flag) => typeof flag === 'string');
  return { map: Object.entries({ flags: { set: flags }, redirect: redirectIdOf(session), prefixes: [] }) };
}

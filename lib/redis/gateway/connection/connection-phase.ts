/** The state machine of a client connection. */
import { assert } from '../../../base/errors.ts';

export type Phase =
  /** The connection reads commands and runs them. */
  | 'open'
  /** The gateway is shutting down. The connection keeps serving commands until it is idle. */
  | 'draining'
  /** The client has closed its sending side. The commands that it has sent still run. */
  | 'half-closed'
  /** The commands that are running finish, and no others start. */
  | 'ending'
  /** The running commands fail at once, and send no more writes. */
  | 'abandoned'
  /** The socket is closed, and no command runs. */
  | 'closed';

export type PhaseEvent = 'drain' | 'half-close' | 'end' | 'abandon' | 'close';

/** Most events are valid in every phase, because a timer may fire after the phase has changed. */
const TRANSITIONS: Readonly<Record<Phase, Partial<Record<PhaseEvent, Phase>>>> = {
  open: { drain: 'draining', 'half-close': 'half-closed', end: 'ending', abandon: 'abandoned' },
  draining: { drain: 'draining', 'half-close': 'half-closed', end: 'ending', abandon: 'abandoned' },
  'half-closed': {
    drain: 'half-closed',
    'half-close': 'half-closed',
    end: 'ending',
    abandon: 'abandoned',
    close: 'closed',
  },
  ending: { drain: 'ending', 'half-close': 'ending', end: 'ending', abandon: 'abandoned', close: 'closed' },
  abandoned: {
    drain: 'abandoned',
    'half-close': 'abandoned',
    end: 'abandoned',
    abandon: 'abandoned',
    close: 'closed',
  },
  closed: { drain: 'closed', 'half-close': 'closed', end: 'closed', abandon: 'closed', close: 'closed' },
};

export function nextPhase(phase: Phase, event: PhaseEvent): Phase {
  const next = TRANSITIONS[phase][event];
  assert(next !== undefined, `the event ${event} has no meaning while a connection is ${phase}`);
  return next;
}

export function startsCommands(phase: Phase): boolean {
  return readsInput(phase) || phase === 'half-closed';
}

export function readsInput(phase: Phase): boolean {
  return phase === 'open' || phase === 'draining';
}

/**
 * Defines the role of a node as a pure state machine: (state, event) → {state, effects}. The class `Role`
 * holds the current state and executes the effects.
 */
import { assert, unreachable } from '../base/errors.ts';

export type RoleState =
  /** The node recovers its data and asks the members what has changed. It serves no requests yet. */
  | 'starting'
  /**
   * The node was the primary when it last ran, and has an arbiter. It appends nothing, and marks its reads as
   * possibly old, until it has shown that its disk is neither rolled back nor a clone.
   */
  | 'proving'
  /** The node accepts writes in its own epoch. */
  | 'primary'
  /** The primary finishes the writes that it has accepted, then ends its epoch. New writes wait. */
  | 'handing-over'
  /**
   * The former primary has ended its epoch. It accepts no writes while it waits for its chosen successor to
   * open the next epoch or to give up.
   */
  | 'handed-over'
  /**
   * The replica has no consistent data. It downloads a snapshot and the operations after it, or rewinds its
   * data to a fork.
   */
  | 'bootstrapping'
  /** The replica serves reads and receives the log from its upstream. */
  | 'following'
  /**
   * The replica has voted for a promotion. Until the promotion is decided, the replica receives and confirms
   * no operations.
   */
  | 'promised'
  /**
   * The node was the primary and has lost that role. It serves no reads or writes, and looks for the primary.
   */
  | 'fenced'
  /** The replica's history has forked from the primary's. It serves no reads and waits for an operator. */
  | 'diverged'
  | 'stopping'
  /** The log or the table has failed. The node serves nothing, and the process exits with a distinct code. */
  | 'failed';

/** Describes the state `proving` to a client. */
export const UNPROVEN = 'this node has restarted, and is not sure yet that it is still the primary';

export type RoleEvent =
  | 'recovered-as-primary'
  | 'recovered-unproven'
  | 'recovered-as-replica'
  | 'recovered-without-data'
  /** Recovery found that the log ends with an epoch-end record that this node wrote. */
  | 'recovered-handed-over'
  | 'recovered-promised'
  | 'snapshot-installed'
  /**
   * The snapshot is installed. While downloading it, the node voted for a promotion, so it must now wait for
   * the outcome.
   */
  | 'snapshot-installed-promised'
  /** This replica needs a part of the log that the upstream has already deleted (HTTP 410). */
  | 'position-gone'
  /**
   * This node has operations that the primary lacks. It may discard those operations only with an operator's
   * permission.
   */
  | 'history-diverged'
  | 'handover-begun'
  /** The handover failed before the epoch-end record was written. */
  | 'handover-failed'
  | 'epoch-ended'
  | 'promised'
  /** The promotion that this node voted for was abandoned. */
  | 'released'
  /**
   * The promotion that this node voted for was abandoned. Before it voted, this node had ended its own epoch
   * in a handover. So it goes back to waiting for its successor to take over.
   */
  | 'released-handed-over'
  /** This node's epoch-begin record is durable. */
  | 'epoch-opened'
  /**
   * This node can no longer be the primary, for one of two reasons:
   * - Another node has opened a later epoch.
   * - This node has lost operations of its own epoch, and another node still has them.
   */
  | 'superseded'
  /** A primary has been found whose log continues this node's log, so this node can follow it. */
  | 'primary-found'
  /**
   * This node must replace or rewind its data. Either the node's table is damaged, or the node has to
   * discard operations that the primary lacks.
   */
  | 'reseed'
  /**
   * An operator has allowed this diverged node to follow the primary again. The operations that the primary
   * lacks will be set aside in a file for the operator (a salvage file).
   */
  | 'rejoin-allowed'
  | 'stop-requested'
  | 'fault';

export type RoleEffect = 'start-receiver' | 'stop-receiver' | 'bootstrap' | 'drop-followers';

interface Transition {
  readonly to: RoleState;
  readonly effects: readonly RoleEffect[];
}

const STOP: Transition = { to: 'stopping', effects: [] };
const FAIL: Transition = { to: 'failed', effects: [] };
const PRIMARY: Transition = { to: 'primary', effects: [] };
const FOLLOW: Transition = { to: 'following', effects: ['start-receiver'] };
const PROMISED: Transition = { to: 'promised', effects: [] };
const BOOTSTRAP: Transition = { to: 'bootstrapping', effects: ['bootstrap'] };
const DIVERGED: Transition = { to: 'diverged', effects: [] };
// A fenced node drops its followers, so that they receive no more operations that may be discarded.
const FENCED: Transition = { to: 'fenced', effects: ['drop-followers'] };

const TRANSITIONS: Readonly<Record<RoleState, Partial<Record<RoleEvent, Transition>>>> = {
  starting: {
    'recovered-as-primary': PRIMARY,
    'recovered-unproven': { to: 'proving', effects: [] },
    'recovered-as-replica': FOLLOW,
    'recovered-without-data': BOOTSTRAP,
    'recovered-handed-over': { to: 'handed-over', effects: [] },
    'recovered-promised': PROMISED,
    // At startup, the node finds that it had already diverged before it was restarted.
    'history-diverged': DIVERGED,
    superseded: FENCED,
    'primary-found': FOLLOW,
    'stop-requested': STOP,
    fault: FAIL,
  },
  proving: {
    'recovered-as-primary': PRIMARY,
    'epoch-opened': PRIMARY,
    superseded: FENCED,
    'primary-found': FOLLOW,
    'stop-requested': STOP,
    fault: FAIL,
  },
  primary: {
    'handover-begun': { to: 'handing-over', effects: [] },
    superseded: FENCED,
    'stop-requested': STOP,
    fault: FAIL,
  },
  'handing-over': {
    'handover-failed': PRIMARY,
    'epoch-ended': { to: 'handed-over', effects: [] },
    superseded: FENCED,
    // This happens when an operator promotes the current primary: it hands over to itself.
    'epoch-opened': PRIMARY,
    'stop-requested': STOP,
    fault: FAIL,
  },
  'handed-over': {
    'epoch-opened': PRIMARY,
    promised: PROMISED,
    'primary-found': FOLLOW,
    superseded: FENCED,
    'history-diverged': DIVERGED,
    'stop-requested': STOP,
    fault: FAIL,
  },
  bootstrapping: {
    'snapshot-installed': FOLLOW,
    'snapshot-installed-promised': PROMISED,
    // The downloaded snapshot lacks operations that this node has, so installing it would lose them. The node
    // keeps its data and waits for an operator.
    'history-diverged': DIVERGED,
    superseded: FENCED,
    'stop-requested': STOP,
    fault: FAIL,
  },
  following: {
    'position-gone': { to: 'bootstrapping', effects: ['stop-receiver', 'bootstrap'] },
    reseed: { to: 'bootstrapping', effects: ['stop-receiver', 'bootstrap'] },
    'history-diverged': { to: 'diverged', effects: ['stop-receiver'] },
    promised: { to: 'promised', effects: ['stop-receiver'] },
    'epoch-opened': { to: 'primary', effects: ['stop-receiver'] },
    'primary-found': { to: 'following', effects: ['stop-receiver', 'start-receiver'] },
    superseded: { to: 'fenced', effects: ['stop-receiver', 'drop-followers'] },
    'stop-requested': STOP,
    fault: FAIL,
  },
  promised: {
    released: FOLLOW,
    'released-handed-over': { to: 'handed-over', effects: [] },
    'primary-found': FOLLOW,
    'epoch-opened': PRIMARY,
    superseded: FENCED,
    'history-diverged': DIVERGED,
    'stop-requested': STOP,
    fault: FAIL,
  },
  fenced: {
    'primary-found': FOLLOW,
    reseed: BOOTSTRAP,
    'epoch-opened': PRIMARY,
    'history-diverged': DIVERGED,
    superseded: { to: 'fenced', effects: [] },
    'stop-requested': STOP,
    fault: FAIL,
  },
  diverged: {
    'rejoin-allowed': FENCED,
    // A node whose log conflicts with the primary's normally waits for an operator. It rejoins by itself if
    // both of these hold:
    // - Another primary has opened a later epoch.
    // - This node itself, as a former primary, wrote every operation that the new primary lacks.
    superseded: FENCED,
    'primary-found': FOLLOW,
    'epoch-opened': PRIMARY,
    'stop-requested': STOP,
    fault: FAIL,
  },
  stopping: { 'stop-requested': STOP, fault: FAIL },
  failed: { 'stop-requested': FAIL, fault: FAIL },
};

/**
 * Returns the state that the event leads to, and the effects to execute.
 * @throws AssertionError if the event is not valid in the state, which indicates a bug.
 */
export function transition(
  state: RoleState,
  event: RoleEvent,
): { readonly state: RoleState; readonly effects: readonly RoleEffect[] } {
  const found = TRANSITIONS[state][event];
  assert(found !== undefined, `the event ${event} has no meaning while ${state}`);
  return { state: found.to, effects: found.effects };
}

export function isRoleState(text: string): text is RoleState {
  return Object.hasOwn(TRANSITIONS, text);
}

/** Returns true if clients may read data in this state. */
export function servesReads(state: RoleState): boolean {
  switch (state) {
    case 'proving':
    case 'primary':
    case 'handing-over':
    case 'handed-over':
    case 'following':
    case 'promised':
    case 'stopping':
      return true;
    case 'starting':
    case 'bootstrapping':
    case 'fenced':
    case 'diverged':
    case 'failed':
      return false;
    default:
      return unreachable(state);
  }
}

/** Returns true if, in this state, the node commits the writes that it has accepted as the primary. */
export function commitsWrites(state: RoleState): boolean {
  return state === 'primary' || state === 'handing-over';
}

/** Returns true while it is being decided whether this node stays the primary. New writes wait for that. */
export function isChanging(state: RoleState): boolean {
  return state === 'handing-over' || state === 'handed-over' || state === 'proving';
}

/** Returns true until a node that has started knows which role it has. */
export function isResuming(state: RoleState | 'unknown'): boolean {
  return state === 'starting' || state === 'proving';
}

export function isEnding(state: RoleState): boolean {
  return state === 'stopping' || state === 'failed';
}

/**
 * Holds the current role state of a node. The state changes only through `apply`, which looks up the event in
 * role-machine.ts and executes the effects of the transition.
 *
 * To depose the primary from outside the cluster protocol, for example from an external arbiter, call
 * `Fencing.fence` instead of `apply`. It also saves the change to disk.
 */
import { Broadcast } from '../base/async/broadcast.ts';
import { messageOf } from '../base/errors.ts';
import type { Logger } from '../env/observe/logger.ts';
import { type RoleEffect, type RoleEvent, type RoleState, transition } from './role-machine.ts';

/** Maps each effect of a role transition to the function that executes it. */
export type RoleEffects = Readonly<Record<RoleEffect, () => void>>;

export class Role {
  /** Fires when the state, the primary or the epoch history changes, so that waiting requests check again. */
  readonly changes = new Broadcast();
  /** Resolves with the cause when the node has failed and the process must exit. */
  readonly failed: Promise<Error>;
  readonly #logger: Logger;
  readonly #effects: RoleEffects;
  #state: RoleState = 'starting';
  #failure: Error | undefined;
  #resolveFailed: (error: Error) => void = () => {};

  constructor(logger: Logger, effects: RoleEffects) {
    this.#logger = logger;
    this.#effects = effects;
    this.failed = new Promise((resolve) => {
      this.#resolveFailed = resolve;
    });
  }

  get state(): RoleState {
    return this.#state;
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Moves to the state that the event leads to, and executes the effects of that transition.
   * @throws AssertionError if the event is not valid in the current state.
   */
  apply(event: RoleEvent): void {
    const { state, effects } = transition(this.#state, event);
    if (state !== this.#state) {
      this.#logger.info('the node changes its state', { from: this.#state, to: state, because: event });
    }
    this.#state = state;
    this.changes.fire();
    for (const effect of effects) this.#effects[effect]();
  }

  /**
   * Puts the node into the final state `failed`. If the node has already failed or is stopping, this method
   * only logs the error.
   */
  fail(error: unknown): void {
    if (error === this.#failure) return;
    if (this.#failure !== undefined || this.#state === 'stopping') {
      this.#logger.error('another failure while the node ends', { reason: messageOf(error) });
      return;
    }
    this.#failure = error instanceof Error ? error : new Error(messageOf(error));
    this.#logger.error('the node can not go on', { reason: messageOf(error) });
    this.apply('fault');
    this.#resolveFailed(this.#failure);
  }
}

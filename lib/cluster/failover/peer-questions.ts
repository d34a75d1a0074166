/**
 * What this node asks others in a change of the primary, and whom. What they ask is answered by `Failover`.
 *
 * An address says where somebody may be, and the answer who that is: machines swap their addresses, and at
 * both ends of a tunnel the same one leads to two nodes. So nobody is left out because of an address, not
 * even of this node's own.
 */
import type { Environment } from '../../env/environment.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { NodeFacts } from './node-facts.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { EpochRef, LogPoint } from '../../protocol/epoch-history.ts';
import { messageOf } from '../../base/errors.ts';
import type { Member } from '../membership/member-list.ts';
import { commitsWrites } from '../role-machine.ts';
import { PeerCalls } from './peer-calls.ts';
import { isSameProcess } from './find-clone.ts';
import { type PeerState, encodePeerState, parsePeerState } from './peer-state.ts';
import type { Vote, VoteBook } from './vote-book.ts';

const STATE_TIMEOUT_MS = 1_500;
/** For a primary whose stream has gone quiet: it was close by. */
const QUIET_TIMEOUT_MS = 500;
const PROMISE_TIMEOUT_MS = 8_000;
const HANDOVER_TIMEOUT_MS = 15_000;
/**
 * A promotion asks several times, and each time waits for the slowest: who has let a question time out gets
 * less time for the next ones.
 */
const SILENT_PATIENCE_MS = 100;
/** Looks, about one a second, of which one asks also those who are no members. */
const RIVALS_EVERY = 10;

/** What was answered, and where. */
type Answer = readonly [url: string, state: PeerState];

export interface PeerQuestionsParts {
  readonly environment: Environment;
  readonly logger: Logger;
  readonly members: MemberList;
  readonly book: VoteBook;
  readonly facts: NodeFacts;
  /** Receives the cluster time, by which keys expire, from each peer that reports it. */
  readonly onPeerTime: (timeMs: number) => void;
}

export class PeerQuestions {
  readonly #parts: PeerQuestionsParts;
  readonly #facts: NodeFacts;
  readonly #book: VoteBook;
  readonly #calls: PeerCalls;
  /** Told who has answered with this node's own id: itself, or a process that has the same. */
  onOwnId: (answer: PeerState) => void = () => {};
  #looksAsPrimary = 0;
  /** Where nobody has answered; remembered during a promotion of this node. */
  #silentUrls: Set<string> | undefined;

  constructor(parts: PeerQuestionsParts) {
    this.#parts = parts;
    this.#facts = parts.facts;
    this.#book = parts.book;
    this.#calls = new PeerCalls(parts.environment);
  }

  // ——— who is the primary? ———

  /**
   * The members' states; where none of them is the primary, also those of nodes that are known otherwise.
   * @param told who has asked us.
   * @param enough once it resolves, nobody is waited for any more
   */
  async askAround(
    told: ReadonlyMap<string, PeerState>,
    enough: Promise<void>,
  ): Promise<ReadonlyMap<string, PeerState>> {
    const asked = new Map<string, PeerState>();
    const urls = this.#urlsToAsk();
    if (urls === undefined) return asked;
    const askedUrls = new Set<string>();
    const ask = async (more: readonly string[]): Promise<void> => {
      const unasked = [...new Set(more)].filter((url) => !askedUrls.has(url));
      for (const url of unasked) askedUrls.add(url);
      for (const [nodeId, state] of await this.askStates(unasked, enough)) asked.set(nodeId, state);
    };
    const hasPrimary = (): boolean =>
      commitsWrites(this.#facts.state) || [...asked.values()].some((peer) => peer.state === 'primary');

    await ask(urls);
    const rivals = commitsWrites(this.#facts.state) ? this.#rivalUrls() : [];
    await ask([
      ...this.#movedTargetUrls(asked, told),
      ...(hasPrimary() ? rivals : this.#furtherUrls([...asked.values()])),
    ]);
    // Who was promoted without a list of members knows only whom it followed, and that one may be a replica
    // by now.
    if (!hasPrimary()) await ask(this.#furtherUrls([...asked.values()]));
    return asked;
  }

  /** Undefined where there is nothing to look for. */
  #urlsToAsk(): readonly string[] | undefined {
    const { members } = this.#parts;
    const { state, nodeId, upstreamUrl } = this.#facts;
    const own = this.#facts.peerState();
    const others = members.all.filter((member) => member.nodeId !== nodeId);
    switch (state) {
      case 'primary':
      case 'handing-over':
        return others
          .filter((member) => !this.#facts.isStreamingTo(member.nodeId))
          .map((member) => member.url);
      case 'following':
      case 'bootstrapping':
        if (own.isFollowing && !this.#facts.isLeftBehind && this.#book.own === undefined) return undefined;
        break;
      case 'handed-over':
      case 'promised':
      case 'fenced':
      case 'diverged':
        break;
      case 'starting':
      case 'stopping':
      case 'failed':
        return undefined;
    }
    const targets = this.#book.promises.map(({ targetUrl }) => targetUrl);
    return [
      ...others.map((member) => member.url),
      ...(upstreamUrl === null ? [] : [upstreamUrl]),
      ...targets,
    ];
  }

  /** Who was away for long may know nobody who knows the primary. */
  #furtherUrls(peers: readonly PeerState[]): readonly string[] {
    const { clusterId } = this.#facts.peerState();
    const named = peers.flatMap((peer) =>
      peer.clusterId === clusterId ? peer.members.map((member) => member.url) : [],
    );
    return [...named, ...this.#parts.members.formerUrls, ...this.#facts.peerUrls];
  }

  /**
   * Only its target ends a promise, and that may have another address by now, which it has told, or the
   * others know.
   */
  #movedTargetUrls(
    asked: ReadonlyMap<string, PeerState>,
    told: ReadonlyMap<string, PeerState>,
  ): readonly string[] {
    const silent = new Set(
      this.#book.promises.map(({ targetNodeId }) => targetNodeId).filter((nodeId) => !asked.has(nodeId)),
    );
    const named = [...told.values(), ...[...asked.values()].flatMap(({ members }) => members)];
    return named.filter(({ nodeId }) => silent.has(nodeId)).map(({ url }) => url);
  }

  /** Where a primary that was forgotten may come back. Most never do: they are asked now and then. */
  #rivalUrls(): readonly string[] {
    const { members } = this.#parts;
    const { peerUrls } = this.#facts;
    this.#looksAsPrimary += 1;
    if (this.#looksAsPrimary % RIVALS_EVERY !== 1) return [];
    const memberUrls = members.all.map((member) => member.url);
    return [...members.formerUrls, ...peerUrls].filter((url) => !memberUrls.includes(url));
  }

  /**
   * What the others say, asked before a primary takes writes again. Those that don't answer delay it by a
   * moment. Also what a process says that has this node's id, for instance where the others know the primary
   * to be.
   */
  async askOthers(): Promise<readonly PeerState[]> {
    const { members } = this.#parts;
    const { nodeId, peerUrls } = this.#facts;
    const memberUrls = members.all.filter((member) => member.nodeId !== nodeId).map((member) => member.url);
    // Who is gone for good need not delay every start: only whoever knows nobody else is asked for.
    const urls = [...memberUrls, ...peerUrls, ...(memberUrls.length === 0 ? members.formerUrls : [])];
    const others = await this.#othersAt(urls);
    const known = others.flatMap((peer) =>
      peer.members.filter((member) => member.nodeId === nodeId).map((member) => member.url),
    );
    return [
      ...others,
      ...(await this.#othersAt(
        known.filter((url) => url !== this.#facts.peerState().url && !urls.includes(url)),
      )),
    ];
  }

  // ——— the questions ———

  /** A promotion asks again and again: from here on, who was silent once is not waited for so long. */
  beginPromotion(): void {
    this.#silentUrls = new Set();
  }

  endPromotion(): void {
    this.#silentUrls = undefined;
  }

  /**
   * Tells the nodes at `urls` our state, and returns what they answered, by node id, with a `url` that leads
   * to them from here.
   */
  async askStates(urls: readonly string[], enough?: Promise<void>): Promise<Map<string, PeerState>> {
    const { nodeId } = this.#facts;
    const others = await this.#othersAt(urls, enough);
    for (const peer of others) if (peer.nodeId === nodeId) this.onOwnId(peer);
    return new Map(others.flatMap((peer) => (peer.nodeId === nodeId ? [] : [[peer.nodeId, peer] as const])));
  }

  /** All that answer but this very process. */
  async #othersAt(urls: readonly string[], enough?: Promise<void>): Promise<readonly PeerState[]> {
    const { members } = this.#parts;
    const { nodeId } = this.#facts;
    const own = this.#facts.peerState();
    const answers = await this.#askAll(urls, enough);
    const isHere = ([, state]: Answer): boolean => isSameProcess(own, state);
    if (answers.some(isHere)) {
      // Who finds itself where another node was looks for that one where it was itself.
      const ownUrls = [
        own.url,
        ...members.all.flatMap((member) => (member.nodeId === nodeId ? [member.url] : [])),
      ];
      answers.push(
        ...(await this.#askAll(
          ownUrls.filter((url) => !urls.includes(url)),
          enough,
        )),
      );
    }
    for (const [, state] of answers) {
      if (state.timeMs !== undefined && !isHere(['', state])) this.#parts.onPeerTime(state.timeMs);
    }
    const urlsHere = new Set([own.url, ...answers.filter(isHere).map(([url]) => url)]);
    return answers
      .filter((answer) => !isHere(answer))
      .map(([url, state]) => (urlsHere.has(state.url) ? { ...state, url } : state));
  }

  async #askAll(urls: readonly string[], enough?: Promise<void>): Promise<Answer[]> {
    const states = new Map<string, PeerState | undefined>();
    const all = Promise.all(
      [...new Set(urls)].map(async (url) => states.set(url, await this.#askState(url))),
    );
    await (enough === undefined ? all : Promise.race([all, enough]));
    return [...states].flatMap(([url, state]) => (state === undefined ? [] : [[url, state] as const]));
  }

  /** Does this very process answer there? */
  async isOwn(url: string): Promise<boolean> {
    const answer = await this.#askState(url);
    return answer !== undefined && isSameProcess(this.#facts.peerState(), answer);
  }

  async #ask(url: string, target: string, content: unknown, timeoutMsMax: number): Promise<unknown> {
    const { clock } = this.#parts.environment;
    const silent = this.#silentUrls;
    const isQuiet = url === this.#facts.upstreamUrl && this.#facts.isUpstreamQuiet();
    const timeoutMs = Math.min(
      timeoutMsMax,
      silent?.has(url) === true ? SILENT_PATIENCE_MS : isQuiet ? QUIET_TIMEOUT_MS : timeoutMsMax,
    );
    const askedMs = clock.monotonicMs();
    try {
      return await this.#calls.ask(url, target, content, timeoutMs);
    } catch (error) {
      // Who refuses, also a connection, says so at once.
      if (clock.monotonicMs() - askedMs >= timeoutMs) silent?.add(url);
      throw error;
    }
  }

  async #askState(url: string): Promise<PeerState | undefined> {
    try {
      return parsePeerState(
        await this.#ask(url, '/peer/state', encodePeerState(this.#facts.peerState()), STATE_TIMEOUT_MS),
      );
    } catch (error) {
      this.#parts.logger.debug('a member does not answer', { url, reason: messageOf(error) });
      return undefined;
    }
  }

  /** @throws ShiplogError or TransportError where the promise was not given, or may not have been. */
  async askPromise(member: Member, promise: Vote, isForced: boolean): Promise<PeerState> {
    const { clusterId } = this.#facts.peerState();
    return parsePeerState(
      await this.#ask(member.url, '/peer/promise', { clusterId, promise, isForced }, PROMISE_TIMEOUT_MS),
    );
  }

  async askWithdraw(member: Member, epoch: EpochRef): Promise<void> {
    await this.#ask(
      member.url,
      '/peer/withdraw',
      { epoch, nodeId: this.#facts.nodeId },
      STATE_TIMEOUT_MS,
    ).catch(() => {
      // It asks us by itself whether the promise still holds.
    });
  }

  async askHandover(primary: PeerState, epoch: EpochRef): Promise<LogPoint> {
    const own = this.#facts.peerState();
    const answer = (await this.#calls.ask(
      primary.url,
      '/peer/handover',
      { clusterId: own.clusterId, epoch, target: encodePeerState(own) },
      HANDOVER_TIMEOUT_MS,
    )) as { end: LogPoint };
    return answer.end;
  }
}

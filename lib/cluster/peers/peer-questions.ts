/**
 * Sends the `/peer/…` requests for a change of primary, and chooses which nodes to ask. On the receiving
 * node, `PromotionRequests` handles the requests.
 *
 * A node is identified by the id in its answer, never by its URL. URLs are unreliable: machines can swap
 * addresses, and with tunnels one URL can lead to different nodes from different machines. Even this node's
 * own URL may lead to another node, so that URL is asked too.
 */
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { TransportError } from '../../env/network/transport.ts';
import { Component } from '../component.ts';
import type { Member } from '../membership/member-list.ts';
import type { NodeControls } from '../node-controls.ts';
import { commitsWrites } from '../role-machine.ts';
import { PeerCalls } from './peer-calls.ts';
import { isSameProcess } from './find-clone.ts';
import { type PeerState, encodePeerState, parsePeerState } from './peer-state.ts';
import type { Vote } from '../votes/vote-book.ts';

const STATE_TIMEOUT_MS = 1_500;
/**
 * The timeout for an upstream that has just gone silent. It answered quickly a moment ago, so a short wait
 * tells whether it is alive.
 */
const QUIET_TIMEOUT_MS = 500;
const VOTE_TIMEOUT_MS = 8_000;
const HANDOVER_TIMEOUT_MS = 15_000;
/**
 * The timeout for a URL that has already timed out during this promotion. Otherwise one dead node would slow
 * down each of the promotion's rounds.
 */
const SILENT_TIMEOUT_MS = 100;
/** The primary looks for a rival in one of this many polls, because a removed primary rarely comes back. */
const RIVALS_EVERY = 10;

/** A peer's state, with the URL at which the peer answered. */
type Answer = readonly [url: string, state: PeerState];

export class PeerQuestions extends Component<NodeControls> {
  readonly #calls = new PeerCalls(this.shared.environment);
  /** Is called when another process answers with this node's id. */
  onOwnId: (answer: PeerState) => void = () => {};
  #roundsAsPrimary = 0;
  /** The URLs that have timed out during this node's promotion. Undefined outside a promotion. */
  #silentUrls: Set<string> | undefined;
  readonly #refusingUrls = new Set<string>();
  #upstreamAnswer: Answer | undefined;

  // ——— finding the primary ———

  /**
   * Asks the members for their states. If none is the primary, it also tries all other known URLs.
   * @param reported the states that peers have sent to this node since the previous call.
   * @param enough ends the wait for further answers when it resolves.
   */
  async askAround(
    reported: ReadonlyMap<string, PeerState>,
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
      commitsWrites(this.shared.facts.state) || [...asked.values()].some((peer) => peer.state === 'primary');

    await ask(urls);
    const rivals = commitsWrites(this.shared.facts.state) ? this.#rivalUrls() : [];
    await ask([
      ...this.#movedTargetUrls(asked, reported),
      ...(hasPrimary() ? rivals : this.#furtherUrls([...asked.values()])),
    ]);
    // The latest answers may name more members. For example, this node may know only a former primary, whose
    // list includes the current one.
    if (!hasPrimary()) await ask(this.#furtherUrls([...asked.values()]));
    return asked;
  }

  /** True while replication is healthy, as far as this node is concerned. */
  get hasNobodyToAsk(): boolean {
    return (this.#urlsToAsk() ?? []).length === 0;
  }

  /** Returns the URLs to ask first, or undefined if there is no need to ask, as on a healthy replica. */
  #urlsToAsk(): readonly string[] | undefined {
    const { members } = this.shared;
    const { state, nodeId, upstreamUrl } = this.shared.facts;
    const own = this.shared.facts.peerState();
    const others = members.all.filter((member) => member.nodeId !== nodeId);
    switch (state) {
      case 'primary':
      case 'handing-over':
        return others
          .filter((member) => !this.shared.facts.isStreamingTo(member.nodeId))
          .map((member) => member.url);
      case 'following':
      case 'bootstrapping':
        if (own.isFollowing && !this.shared.facts.isLeftBehind && this.shared.book.own === undefined) {
          return undefined;
        }
        break;
      case 'handed-over':
      case 'promised':
      case 'fenced':
      case 'diverged':
        break;
      case 'starting':
      case 'proving':
      case 'stopping':
      case 'failed':
        return undefined;
    }
    const targets = this.shared.book.votes.map(({ targetUrl }) => targetUrl);
    return [
      ...others.map((member) => member.url),
      ...(upstreamUrl === null ? [] : [upstreamUrl]),
      ...targets,
    ];
  }

  /** Returns more URLs to try. After a long absence, this node's member list may lack the primary. */
  #furtherUrls(peers: readonly PeerState[]): readonly string[] {
    const { clusterId } = this.shared.facts.peerState();
    const named = peers.flatMap((peer) =>
      peer.clusterId === clusterId ? peer.members.map((member) => member.url) : [],
    );
    return [...named, ...this.shared.members.formerUrls, ...this.shared.facts.peerUrls];
  }

  /**
   * Returns other URLs for the targets of this node's votes that did not answer. A target must be found even
   * if it has moved: a vote pauses replication, and only the target can say that it has given up.
   */
  #movedTargetUrls(
    asked: ReadonlyMap<string, PeerState>,
    reported: ReadonlyMap<string, PeerState>,
  ): readonly string[] {
    const silent = new Set(
      this.shared.book.votes.map(({ targetNodeId }) => targetNodeId).filter((nodeId) => !asked.has(nodeId)),
    );
    const named = [...reported.values(), ...[...asked.values()].flatMap(({ members }) => members)];
    return named.filter(({ nodeId }) => silent.has(nodeId)).map(({ url }) => url);
  }

  /** Returns the URLs at which a removed primary might reappear, in one call of `RIVALS_EVERY`. */
  #rivalUrls(): readonly string[] {
    const { members } = this.shared;
    const { peerUrls } = this.shared.facts;
    this.#roundsAsPrimary += 1;
    if (this.#roundsAsPrimary % RIVALS_EVERY !== 1) return [];
    const memberUrls = members.all.map((member) => member.url);
    return [...members.formerUrls, ...peerUrls].filter((url) => !memberUrls.includes(url));
  }

  /**
   * Asks the other nodes for their states, before a restarted primary accepts writes. An unreachable node
   * causes only a short delay. If a peer lists this node's id at another URL, that is asked too, because a
   * clone may be running there.
   */
  async askOthers(): Promise<readonly PeerState[]> {
    const { members } = this.shared;
    const { nodeId, peerUrls } = this.shared.facts;
    const memberUrls = members.all.filter((member) => member.nodeId !== nodeId).map((member) => member.url);
    // Former members are usually dead, and waiting for them would delay every start.
    const urls = [...memberUrls, ...peerUrls, ...(memberUrls.length === 0 ? members.formerUrls : [])];
    const others = await this.#othersAt(urls);
    const known = others.flatMap((peer) =>
      peer.members.filter((member) => member.nodeId === nodeId).map((member) => member.url),
    );
    return [
      ...others,
      ...(await this.#othersAt(
        known.filter((url) => url !== this.shared.facts.peerState().url && !urls.includes(url)),
      )),
    ];
  }

  // ——— the requests ———

  beginPromotion(): void {
    this.#silentUrls = new Set();
  }

  endPromotion(): void {
    this.#silentUrls = undefined;
  }

  /**
   * Sends this node's state to `urls`, and returns the peers' states by node id.
   *
   * A peer may advertise a URL, such as localhost, at which this node would reach only itself. In the
   * returned state, such a URL is replaced with the URL at which the peer answered.
   * @param enough ends the wait for further answers when it resolves.
   */
  async askStates(urls: readonly string[], enough?: Promise<void>): Promise<Map<string, PeerState>> {
    const { nodeId } = this.shared.facts;
    const others = await this.#othersAt(urls, enough);
    for (const peer of others) {
      if (peer.nodeId === nodeId) this.onOwnId(peer);
      else this.shared.getPolicy().notePeer(peer);
    }
    return new Map(others.flatMap((peer) => (peer.nodeId === nodeId ? [] : [[peer.nodeId, peer] as const])));
  }

  /** Returns the states of all nodes that answer at `urls`, except this process itself. */
  async #othersAt(urls: readonly string[], enough?: Promise<void>): Promise<readonly PeerState[]> {
    const { members } = this.shared;
    const { nodeId } = this.shared.facts;
    const own = this.shared.facts.peerState();
    const answers = await this.#askAll(urls, enough);
    const isHere = ([, state]: Answer): boolean => isSameProcess(own, state);
    if (answers.some(isHere)) {
      // A request for another node came back to this one. The two machines may have swapped addresses, so
      // look for the other node at this node's URLs.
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

  /** Returns true if this very process answers at `url`. */
  async isOwn(url: string): Promise<boolean> {
    const answer = await this.#askState(url);
    return answer !== undefined && isSameProcess(this.shared.facts.peerState(), answer);
  }

  /** The id of the node that answered the last request to the upstream's URL, if one did. */
  get upstreamNodeId(): string | undefined {
    const [url, state] = this.#upstreamAnswer ?? [];
    return url === this.shared.facts.upstreamUrl ? state?.nodeId : undefined;
  }

  /** Returns true if the last request for a state found that nothing listens at `url`. */
  isRefusing(url: string): boolean {
    return this.#refusingUrls.has(url);
  }

  async #ask(url: string, target: string, content: unknown, timeoutMsMax: number): Promise<unknown> {
    const { clock } = this.shared;
    const silent = this.#silentUrls;
    const timeoutMs = Math.min(timeoutMsMax, this.#shortTimeoutMs(url) ?? timeoutMsMax);
    const askedMs = clock.monotonicMs();
    try {
      return await this.#calls.ask(url, target, content, timeoutMs);
    } catch (error) {
      // Only timeouts delay the promotion. Other failures, such as a refused connection, are immediate.
      if (clock.monotonicMs() - askedMs >= timeoutMs) silent?.add(url);
      throw error;
    }
  }

  #shortTimeoutMs(url: string): number | undefined {
    const isUpstream = url === this.shared.facts.upstreamUrl;
    // A primary that still streams is only busy. If it missed the short timeout too, a switchover would turn
    // into a failover.
    const isStreaming = isUpstream && this.shared.facts.upstreamSilentMs() < QUIET_TIMEOUT_MS;
    if (this.#silentUrls?.has(url) === true && !isStreaming) return SILENT_TIMEOUT_MS;
    return isUpstream && this.shared.facts.isUpstreamQuiet() ? QUIET_TIMEOUT_MS : undefined;
  }

  async #askState(url: string): Promise<PeerState | undefined> {
    const { clock } = this.shared;
    try {
      const own = encodePeerState(this.shared.facts.peerState());
      const askedMs = clock.monotonicMs();
      const answer = await this.#ask(url, '/peer/state', own, STATE_TIMEOUT_MS);
      this.#refusingUrls.delete(url);
      const state = parsePeerState(answer);
      if (url === this.shared.facts.upstreamUrl) this.#upstreamAnswer = [url, state];
      if (state.timeMs !== undefined) {
        this.shared.time.notePeer(state.timeMs, clock.monotonicMs() - askedMs);
      }
      return state;
    } catch (error) {
      if (url === this.shared.facts.upstreamUrl) this.#upstreamAnswer = undefined;
      // The set needs a bound, because peers can name any number of URLs.
      if (this.#refusingUrls.size >= LIMITS.membersMax) this.#refusingUrls.clear();
      if (error instanceof TransportError && error.isRefused) this.#refusingUrls.add(url);
      else this.#refusingUrls.delete(url);
      this.shared.logger.debug('a member does not answer', { url, reason: messageOf(error) });
      return undefined;
    }
  }

  /**
   * Returns the member's state after its vote.
   * @throws ShiplogError or TransportError if the member refused, or if the outcome is unknown.
   */
  async askVote(member: Member, vote: Vote, isForced: boolean): Promise<PeerState> {
    const { clusterId } = this.shared.facts.peerState();
    return parsePeerState(
      await this.#ask(member.url, '/peer/promise', { clusterId, promise: vote, isForced }, VOTE_TIMEOUT_MS),
    );
  }

  async askWithdraw(member: Member, epoch: EpochRef): Promise<void> {
    await this.#ask(
      member.url,
      '/peer/withdraw',
      { epoch, nodeId: this.shared.facts.nodeId },
      STATE_TIMEOUT_MS,
    ).catch(() => {
      // The member polls this node, so it will see that the promotion is over and release its vote.
    });
  }

  async askHandover(primary: PeerState, epoch: EpochRef): Promise<void> {
    const own = this.shared.facts.peerState();
    await this.#calls.ask(
      primary.url,
      '/peer/handover',
      { clusterId: own.clusterId, epoch, target: encodePeerState(own) },
      HANDOVER_TIMEOUT_MS,
    );
  }
}

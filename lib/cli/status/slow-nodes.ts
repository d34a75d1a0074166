/** Keeps the user informed while a command waits for a node that is slow to report its status. */
import { ShiplogError } from '../../base/errors.ts';
import { type FoundPrimary, findPrimary } from '../../client/admin/find-primary.ts';
import { ShiplogClient, type ShiplogClientOptions } from '../../client/admin/shiplog-client.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { printable } from '../../env/observe/printable.ts';
import { urlsIn } from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';
import { defaultUrl, firstToAsk, nodeTransport } from '../connection/node-client.ts';
import { reasonToWithholdToken } from '../../tools/withheld-token.ts';
import { type NodeAnswer, failedAnswer } from './status-survey.ts';

/**
 * A node counts as slow if it has not answered after this time. The command then prints the other nodes'
 * answers, so that the user sees something, and keeps waiting. It does not give up this early, because the
 * node may just be behind a slow link.
 */
const SLOW_AFTER_MS = 1_000;

/**
 * Warns the user when a node needs more than a second to report its status. Only requests made through a
 * client from `clientAt` are timed.
 */
export class SlowNodes {
  readonly #context: CommandContext;
  readonly #showKnown: (answers: readonly NodeAnswer[], slowUrls: readonly string[]) => void;
  /** The responses by URL, in request order. An entry is undefined while its node has not answered. */
  readonly #answers = new Map<string, NodeAnswer | undefined>();
  readonly #reportedUrls = new Set<string>();

  /**
   * Creates a tracker that warns the user when a node is slow to report its status.
   * @param showKnown prints the answers of the other nodes. It is called just before the warning, if at least
   * one node has answered.
   */
  constructor(
    context: CommandContext,
    showKnown: (answers: readonly NodeAnswer[], slowUrls: readonly string[]) => void,
  ) {
    this.#context = context;
    this.#showKnown = showKnown;
  }

  clientAt(url: string, timeoutMs?: number): ShiplogClient {
    const options = {
      transport: nodeTransport(this.#context),
      clock: this.#context.environment.clock,
      url,
      ...(timeoutMs !== undefined && { timeoutMs }),
    };
    return new ObservedClient(options, (status) => this.#observe(url, status));
  }

  async #observe(url: string, request: Promise<StatusDocument>): Promise<StatusDocument> {
    this.#answers.set(url, undefined);
    const timer = this.#context.environment.clock.setTimer(SLOW_AFTER_MS, () => this.#report());
    try {
      const status = await request;
      this.#answers.set(url, { url, status });
      return status;
    } catch (error) {
      this.#answers.set(url, failedAnswer(url, error));
      throw error;
    } finally {
      timer.cancel();
    }
  }

  #report(): void {
    const { terminal } = this.#context;
    const slowUrls = [...this.#answers.keys()].filter(
      (url) => this.#answers.get(url) === undefined && !this.#reportedUrls.has(url),
    );
    if (slowUrls.length === 0) return;
    const answers = [...this.#answers.values()].filter((answer) => answer !== undefined);
    if (answers.length > 0) this.#showKnown(answers, slowUrls);
    const members = answers.flatMap(({ status }) => status?.members ?? []);
    for (const url of slowUrls) {
      this.#reportedUrls.add(url);
      const name = members.find((member) => member.url === url)?.name;
      terminal.warn(`${name === undefined ? url : `${name} (${url})`} has not answered yet`);
    }
    if (this.#answers.size === 1) terminal.note('Still waiting. To ask another node, give its URL.');
  }
}

interface FindOptions {
  /** The node to ask first, or a list to choose it from; undefined for the default node. */
  readonly url: string | undefined;
  /**
   * The timeout for the status request to each cluster member other than the first node asked. If undefined,
   * the client's default timeout applies.
   */
  readonly memberTimeoutMs?: number | undefined;
}

/**
 * Finds the cluster's primary. If a node is slow to answer, this function warns of it and prints what the
 * other nodes have answered.
 * @throws ShiplogError `bad-config` if the primary may be a member that must not get the user's token.
 */
export async function findPrimaryWithProgress(
  context: CommandContext,
  { url, memberTimeoutMs }: FindOptions,
): Promise<FoundPrimary> {
  const nodes = new SlowNodes(context, (answers) => {
    for (const { url: nodeUrl, status, error } of answers) {
      const said = status === null ? error : `${status.name}, ${status.state} at ${status.positions.visible}`;
      context.terminal.note(printable(`${nodeUrl}: ${said}`));
    }
  });
  const namedUrls = urlsIn(url ?? defaultUrl(context));
  const first = nodes.clientAt(await firstToAsk(context, namedUrls));
  const unasked: string[] = [];
  const found = await findPrimary(first, (memberUrl) => {
    const reason = reasonToWithholdToken(context, namedUrls, memberUrl);
    if (reason === undefined) return nodes.clientAt(memberUrl, memberTimeoutMs);
    unasked.push(printable(`${memberUrl} may be the primary, but was ${reason}`));
    return undefined;
  });
  if (found.primary === undefined && unasked.length > 0) throw new ShiplogError('bad-config', unasked[0]!);
  return found;
}

type StatusObserver = (request: Promise<StatusDocument>) => Promise<StatusDocument>;

class ObservedClient extends ShiplogClient {
  readonly #observe: StatusObserver;

  constructor(options: ShiplogClientOptions, observe: StatusObserver) {
    super(options);
    this.#observe = observe;
  }

  override status(): Promise<StatusDocument> {
    return this.#observe(super.status());
  }
}

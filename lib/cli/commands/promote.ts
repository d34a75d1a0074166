/**
 * `shiplog promote` (also bin/promote) makes a replica the primary. It asks the replica how it would proceed,
 * lets the user confirm that plan, and then prints the progress.
 *
 * It is safe to kill this command at any moment, because the replica itself carries out the promotion. A
 * second run finishes the promotion, or finds that it is already done.
 */
import { type Command, InvalidArgumentError } from 'commander';
import { counted } from '../../base/counted.ts';
import { COMMANDS } from '../../base/installation.ts';
import { epochTagOf } from '../../protocol/position.ts';
import type {
  PlannedMember,
  PromoteEvent,
  PromoteOptions,
  PromotionKind,
  PromotionOutcome,
  PromotionPlan,
  PromotionRefusal,
} from '../../protocol/promotion-document.ts';
import { TransportError } from '../../env/network/transport.ts';
import { printable } from '../../env/observe/printable.ts';
import type { CommandContext } from '../command-context.ts';
import { parseNode, urlsIn, withAccessOptions } from '../arguments/common-options.ts';
import { clientOf, defaultUrl } from '../connection/node-client.ts';
import { reasonToWithholdToken } from '../../tools/withheld-token.ts';
import { type ClientFiles, commandLine, flagsOf } from '../../env/observe/command-line.ts';
import { canAsk, isConfirmed } from '../terminal/question.ts';
import { findPrimaryWithProgress } from '../status/slow-nodes.ts';
import type { StepBar } from '../terminal/step-bar.ts';
import { printableJson } from '../terminal/printable-json.ts';

interface PromoteFlags extends ClientFiles {
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly force?: boolean;
  readonly acceptLoss?: number | 'unknown';
  readonly json?: boolean;
}

/**
 * How long the command waits for each member's status when it looks for a replica to promote. With `--yes`, a
 * longer timeout applies (see `onlyReplica`).
 */
const MEMBER_TIMEOUT_MS = 1_500;

export function addPromoteCommand(program: Command, context: CommandContext): void {
  const promote: Command = withAccessOptions(program.command('promote'));
  promote
    .summary('make a replica the primary')
    .description(
      'Makes a replica the primary. The command shows its plan, and asks for confirmation before ' +
        'it changes anything. If the primary is reachable, the promotion is a switchover, which ' +
        'loses no writes. Otherwise it is a failover, which is refused if another node has newer ' +
        'writes, or if the replica may lack acknowledged writes. To finish an interrupted promotion, run the command again.',
    )
    .argument(
      '[url]',
      "URL or name of the replica to promote (default: the cluster's replica, if there is only one)",
      parseNode,
    )
    .option('--yes', 'do not ask for confirmation')
    .option('--dry-run', 'show the plan and change nothing')
    .option(
      '--force',
      'promote even if the failover would be refused; --accept-loss limits how much may be lost',
    )
    .option(
      '--accept-loss <operations>',
      'with --force: how many operations (writes) may be lost, or "unknown" if the loss can\'t be ' +
        'counted (default: none)',
      parseAcceptLoss,
    )
    .option('--json', 'print one JSON line for each event: plan, step, and finally promoted or refused')
    .addHelpText(
      'after',
      `
A cluster with an arbiter, the outside store that records which node is the primary, fails over
automatically. In such a cluster, use this command for a switchover, or when \`shiplog status\` reports that
no automatic failover is possible. A failover then needs --force if the arbiter is down, or if the replica
may lack acknowledged writes. Without an arbiter, a failover needs --force unless the replica was in step when
it last heard from the primary, and has run since.

Examples:
  $ ${COMMANDS.promote} db2
  $ ${COMMANDS.promote} http://10.0.0.2:4455
  $ ${COMMANDS.promote} http://10.0.0.2:4455 --yes --json
  $ ${COMMANDS.promote} http://10.0.0.2:4455 --dry-run
  $ ${COMMANDS.promote} http://10.0.0.2:4455 --force --accept-loss 12

Exit code 7: the promotion was refused, or a dry run found that it would be. The message says why, and what
to do next.
Exit code 6: the node did not report how the promotion ended. Run the command again.
Exit code 1: you declined the confirmation.`,
    )
    .action(async (url: string | undefined, flags: PromoteFlags) => {
      if (flags.acceptLoss !== undefined && flags.force !== true) {
        promote.error('error: --accept-loss goes with --force');
      }
      if (flags.yes !== true && flags.dryRun !== true && !canAsk(context)) {
        promote.error(
          "error: can't ask for confirmation without a terminal: add --yes to skip the question, " +
            'or --dry-run to see the plan',
        );
      }
      const choice: Choice =
        url === undefined ? await onlyReplica(context, flags) : { url, isSwitchover: false };
      if ('reason' in choice) promote.error(`error: ${choice.reason}`);
      // With `--yes` and a live primary, the user must name the replica to promote. This protects a script
      // that runs the command twice in a two-node cluster. The second run would otherwise pick the only
      // replica, which is the old primary, and undo the first promotion.
      if (url === undefined && choice.isSwitchover && flags.yes === true) {
        promote.error(`error: with --yes, name the node: ${commandFor(choice.url)} --yes`);
      }
      await new PromotionRun(context, choice.url, flags).run();
    });
}

function parseAcceptLoss(text: string): number | 'unknown' {
  if (text === 'unknown') return text;
  const count = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(count)) return count;
  throw new InvalidArgumentError('Expected a number of operations, or "unknown".');
}

/** The node to promote, or the reason why no node could be chosen. */
type Choice = { readonly url: string; readonly isSwitchover: boolean } | { readonly reason: string };

/**
 * Chooses the node to promote if the user named none. This succeeds only if the cluster has exactly one
 * replica.
 */
async function onlyReplica(context: CommandContext, flags: PromoteFlags): Promise<Choice> {
  const url = defaultUrl(context);
  // Choose how long to wait for each member's status. A short timeout can make a slow primary look dead, and
  // the wrong node might be promoted. With `--yes` no user checks the choice, so the client's longer default
  // timeout applies.
  const memberTimeoutMs = flags.yes === true ? undefined : MEMBER_TIMEOUT_MS;
  const found = await findPrimaryWithProgress(context, { url, memberTimeoutMs }).catch((error: unknown) => {
    if (error instanceof TransportError) {
      context.terminal.note(`${url} does not answer; to promote another node, name it: ${commandFor('URL')}`);
    }
    throw error;
  });
  const { primary, answers } = found;
  // List the nodes that could be promoted. If the primary answered the status request, these are all the
  // other members. If not, take only the nodes that answered as replicas: a silent one could be the primary.
  const replicas =
    primary === undefined
      ? answers.filter((status) => status.role === 'replica')
      : found.start.members.filter(({ nodeId }) => nodeId !== primary.status.nodeId);
  const only = replicas[0];
  if (replicas.length === 1 && only !== undefined) {
    const reason = reasonToWithholdToken(context, urlsIn(url), only.url);
    if (reason !== undefined) return { reason: printable(`the replica ${only.url} was ${reason}`) };
    return { url: only.url, isSwitchover: primary !== undefined };
  }
  if (only === undefined) {
    return { reason: `${defaultUrl(context)} knows no replica: name the node to promote` };
  }
  return {
    reason:
      `there are ${replicas.length} replicas, name one of them: ` +
      replicas.map(({ name, url }) => printable(`${url} (${name})`)).join(', '),
  };
}

class PromotionRun {
  readonly #context: CommandContext;
  readonly #url: string;
  readonly #flags: PromoteFlags;
  readonly #view: PromotionView;

  constructor(context: CommandContext, url: string, flags: PromoteFlags) {
    this.#context = context;
    this.#url = url;
    this.#flags = flags;
    this.#view = flags.json === true ? new JsonView(context) : new TableView(context, flags);
  }

  async run(): Promise<void> {
    if (this.#flags.yes === true && this.#flags.dryRun !== true) return this.#execute(undefined);
    const plan = await this.#askPlan();
    if (plan === undefined) return;
    if (plan.refusal !== null) return this.#refused(plan.refusal);
    if (this.#flags.dryRun === true) return this.#view.sayDryRun(plan);
    if (plan.kind !== 'none' && !(await isConfirmed(this.#context, questionOf(plan)))) {
      this.#context.terminal.note('nothing was changed');
      this.#context.exitWith('failed');
      return;
    }
    await this.#execute(plan);
  }

  /**
   * Asks the replica how it would carry out its promotion, without changing anything. If the replica refuses
   * to be promoted, this method prints the reason and returns undefined.
   */
  async #askPlan(): Promise<PromotionPlan | undefined> {
    let plan: PromotionPlan | undefined;
    for await (const event of clientOf(this.#context, this.#url).promote(this.#request(true, undefined))) {
      if (event.type === 'refused') this.#refused(event);
      else this.#view.show(event);
      if (event.type === 'plan') plan = event.plan;
    }
    return plan;
  }

  /**
   * Runs the promotion. `agreed` is the description of the promotion that the user saw and confirmed. It is
   * undefined if `--yes` skipped the question.
   */
  async #execute(agreed: PromotionPlan | undefined): Promise<void> {
    const leave = new AbortController();
    void this.#context.takeSignals().stop.then((signal) => leave.abort(new Error(`left by ${signal}`)));
    try {
      for await (const event of clientOf(this.#context, this.#url).promote(
        this.#request(false, agreed),
        leave.signal,
      )) {
        if (event.type === 'refused') this.#refused(event);
        else this.#view.show(event, agreed);
      }
    } finally {
      this.#view.end();
    }
  }

  /**
   * Builds the promotion request. It names the kind of promotion that the user confirmed, if any. If the user
   * agreed to an orderly switchover, for example, the node must not do a failover instead.
   */
  #request(isDryRun: boolean, agreed: PromotionPlan | undefined): PromoteOptions {
    return {
      force: this.#flags.force === true,
      acceptLoss: this.#flags.acceptLoss ?? null,
      isDryRun,
      expectKind: agreed?.kind,
    };
  }

  #refused(refusal: PromotionRefusal): void {
    this.#view.refuse(refusal);
    // `outcome-unknown` means that the promotion failed midway, and may have partly taken effect.
    this.#context.exitWith(refusal.code === 'outcome-unknown' ? 'outcomeUnknown' : 'promotionRefused');
  }
}

interface PromotionView {
  /**
   * Prints one progress event of a promotion. `agreed` is the promotion plan that the user has already
   * confirmed, which need not be printed again.
   */
  show(event: Exclude<PromoteEvent, { type: 'refused' }>, agreed?: PromotionPlan): void;
  refuse(refusal: PromotionRefusal): void;
  sayDryRun(plan: PromotionPlan): void;
  end(): void;
}

/** Prints each progress event that the node sends during a promotion, unchanged, as one line of JSON. */
class JsonView implements PromotionView {
  readonly #context: CommandContext;

  constructor(context: CommandContext) {
    this.#context = context;
  }

  show(event: PromoteEvent): void {
    this.#context.terminal.write(`${printableJson(event)}\n`);
  }

  refuse(refusal: PromotionRefusal): void {
    this.show({ ...refusal, type: 'refused' });
  }

  sayDryRun(): void {}

  end(): void {}
}

/** The steps of each kind of promotion, in order. */
const STEPS: Readonly<Record<PromotionKind, readonly string[]>> = {
  switchover: ['stopping-writes', 'catching-up', 'opening', 'announcing'],
  failover: ['collecting-promises', 'opening', 'announcing'],
  forced: ['collecting-promises', 'opening', 'announcing'],
  none: [],
};

class TableView implements PromotionView {
  readonly #context: CommandContext;
  readonly #files: ClientFiles;
  #bar: StepBar | undefined;
  #plan: PromotionPlan | undefined;
  #stepCount = 0;
  #step = '';

  constructor(context: CommandContext, files: ClientFiles) {
    this.#context = context;
    this.#files = files;
  }

  show(event: Exclude<PromoteEvent, { type: 'refused' }>, agreed?: PromotionPlan): void {
    switch (event.type) {
      case 'plan':
        this.#plan = event.plan;
        // Show the plan again only if it has changed since the user confirmed it.
        if (agreed !== undefined && isSamePlan(event.plan, agreed)) return;
        if (agreed !== undefined) {
          this.#context.terminal.warn('the plan has changed since you confirmed it:');
        }
        this.#showPlan(event.plan);
        return;
      case 'step':
        this.#showStep(event.step, event.message);
        return;
      case 'promoted':
        this.end();
        this.#showOutcome(event);
        return;
    }
  }

  refuse({ message, betterUrl, command }: PromotionRefusal): void {
    this.end();
    const { terminal } = this.#context;
    terminal.fail(`refused: ${message}`);
    if (betterUrl !== null) terminal.note(`Better node to promote: ${printable(betterUrl)}`);
    // The node suggests a command to run next. Append the user's `--token-file` and `--ca-file` flags to it,
    // because the node does not know them.
    if (command !== null) {
      terminal.note(
        'To proceed, run: ' +
          terminal.colors.cyan(printable(commandLine(command.split(' '), flagsOf(this.#files)))),
      );
    }
  }

  sayDryRun(plan: PromotionPlan): void {
    this.#context.terminal.success(
      plan.kind === 'none' ? 'nothing to do' : 'dry run: this is the plan; nothing was changed',
    );
  }

  end(): void {
    this.#bar?.stop();
    this.#bar = undefined;
  }

  #showPlan(plan: PromotionPlan): void {
    const { terminal } = this.#context;
    terminal.note(printable(headlineOf(plan)));
    terminal.table(
      ['node', 'role', 'state', 'position', 'against the target', 'url'],
      plan.members.map((member) => [
        member.nodeId === plan.target.nodeId ? `${member.name} (target)` : member.name,
        member.role ?? '-',
        member.state ?? 'no answer',
        member.position ?? '-',
        differenceOf(member, plan),
        member.url,
      ]),
      ['url', 'role', 'position'],
    );
    for (const warning of plan.warnings) terminal.warn(`note: ${warning}`);
  }

  #showStep(step: string, message: string): void {
    const steps = STEPS[this.#plan?.kind ?? 'none'];
    // Advance the progress bar only when a new step of the promotion begins. The node may report the same
    // step several times while it waits.
    if (step !== this.#step) this.#stepCount += 1;
    this.#step = step;
    // Move the progress bar forward to the reported step. `#stepCount` alone can be too low, because a node
    // skips some steps when it resumes an interrupted promotion.
    const number = Math.max(this.#stepCount, steps.indexOf(step) + 1);
    this.#stepCount = number;
    this.#bar ??= this.#context.terminal.steps('promotion');
    this.#bar.show(number, Math.max(number, steps.length), message);
  }

  #showOutcome({ kind, epoch, position, url, nodeId, lost, warnings }: PromotionOutcome): void {
    const { terminal } = this.#context;
    const name = this.#plan?.members.find((member) => member.nodeId === nodeId)?.name ?? nodeId;
    for (const warning of warnings) {
      if (this.#plan?.warnings.includes(warning) !== true) terminal.warn(`note: ${warning}`);
    }
    if (lost !== null) {
      terminal.warn(
        `lost: ${counted(lost.operations, 'operation')}, ` +
          `those after ${lost.afterPosition} through ${lost.throughPosition}; ` +
          'if a node that has them comes back, it moves them to a salvage file',
      );
    } else if (kind === 'forced' && this.#plan?.mayLoseAfter === undefined) {
      terminal.note('No operation is known to be lost.');
    }
    const epochText = `epoch ${epoch.number}.${epochTagOf(epoch.id)}, from ${position} on`;
    terminal.success(
      kind === 'none'
        ? `${name} (${url}) is the primary already: ${epochText}`
        : `${name} (${url}) is the primary now: ${epochText}`,
    );
  }
}

function isSamePlan(one: PromotionPlan, other: PromotionPlan): boolean {
  return (
    one.kind === other.kind &&
    one.primary?.nodeId === other.primary?.nodeId &&
    one.warnings.join('\n') === other.warnings.join('\n')
  );
}

function headlineOf({ kind, target, primary }: PromotionPlan): string {
  const from = primary === null ? 'no primary is known' : `the primary is ${primary.name} (${primary.url})`;
  switch (kind) {
    case 'switchover':
      return `Switchover to ${target.name} (${target.url}): ${from}, and it is reachable. Nothing will be lost.`;
    case 'failover':
      if (primary?.nodeId === target.nodeId) {
        return `Failover to ${target.name} (${target.url}): it knows of no later primary than itself.`;
      }
      return (
        `Failover to ${target.name} (${target.url}): ` +
        `${primary === null ? from : `${from}, which can't hand over`}.`
      );
    case 'forced':
      return `Forced failover to ${target.name} (${target.url}): ${from}.`;
    case 'none':
      return `${target.name} (${target.url}) is the primary already.`;
    default:
      // A newer node may report a kind of promotion that this command does not know.
      return `${String(kind)} to ${target.name} (${target.url}): ${from}.`;
  }
}

function differenceOf(member: PlannedMember, { target }: PromotionPlan): string {
  if (member.nodeId === target.nodeId || member.behindTarget === null) return '-';
  if (member.behindTarget === 0) return 'equal';
  return member.behindTarget > 0 ? `${member.behindTarget} behind` : `${-member.behindTarget} ahead`;
}

function questionOf({ kind, target, primary, mayLoseAfter }: PromotionPlan): string {
  if (kind === 'switchover') return `Switch over from ${primary?.name ?? 'the primary'} to ${target.name}?`;
  const risk = mayLoseAfter === undefined ? '' : `Writes after ${mayLoseAfter} may be lost. `;
  return `${risk}Promote ${target.name}${kind === 'forced' ? ' by force' : ''}?`;
}

function commandFor(url: string): string {
  return `${COMMANDS.promote} ${commandLine([url], {})}`;
}

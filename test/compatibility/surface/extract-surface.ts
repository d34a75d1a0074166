import type { Checkout } from './checkout.ts';
import { createCommandLine } from './command-line.ts';
import { chartFacts } from './facts/chart-facts.ts';
import { codeFacts } from './facts/code-facts.ts';
import { commandFacts } from './facts/command-facts.ts';
import { type Manifest, exportFacts } from './facts/export-facts.ts';
import { type Description, openApiFacts } from './facts/openapi-facts.ts';
import { optionFacts } from './facts/option-facts.ts';
import { useLossyFailover } from './scenarios/lossy-failover.ts';
import { Session } from './scenarios/session.ts';
import { useSingleNode } from './scenarios/single-node.ts';
import type { Surface } from './surface.ts';

/** Finds out what a checkout offers. Metrics and JSON fields come from the output of real nodes and commands. */
export async function extractSurface(checkout: Checkout): Promise<Surface> {
  const { program } = await createCommandLine(checkout);
  const commands = [...commandFacts(program)];
  const description = checkout.document('docs/openapi.yaml') as Description | undefined;

  await using session = new Session(checkout, commands);
  const scenarios = [useSingleNode(session), useLossyFailover(session)];
  // Both scenarios have to end before a failure closes the session, or one could start a node afterwards.
  await Promise.allSettled(scenarios);
  await Promise.all(scenarios);

  return {
    chart: [...chartFacts(checkout)],
    codes: await codeFacts(checkout),
    commands,
    exports: [...exportFacts(checkout.document('package.json') as Manifest)],
    json: session.json,
    metrics: session.metrics,
    openapi: description === undefined ? [] : [...openApiFacts(description)],
    options: await optionFacts(checkout),
  };
}

/** A block of the manual that is fenced `console`: commands behind a prompt, each followed by its output. */
import { expect } from 'chai';

/** The test types every example, unless its commands match one of these reasons. */
const REASONS_NOT_TO_TYPE: Readonly<Record<string, RegExp>> = {
  'needs root': /^# /m,
  'needs another machine': /:\/\/(?!localhost|127\.0\.0\.1)|\b10(\.\d+){3}\b|\b(ssh|scp|shiplog init) /,
  'needs another service': /\b(docker|kubectl|helm|etcdctl|(import|export) redis:)/,
  'installs, builds or tests': /\b(npx |npm (?!start))/,
  'runs until Ctrl-C': /\b(shiplog (cluster|serve|redis|top|watch)|curl -N)\b/,
  'names what it needs in a comment': /\s# needs /,
};

const POSITION = /\b\d+\.[0-9a-f]{4}-\d+\b/g;
/** These parts of an output differ from run to run: positions, moments, sizes and percentages. */
const UNSTABLE = new RegExp(`${POSITION.source}|\\S+T[\\d:.]+Z|[\\d.]+(?= [KMG]iB|%)`, 'g');

/** Types a command, and returns all that it prints. */
export type Type = (command: string) => Promise<string>;

export class ConsoleExample {
  readonly commands: readonly string[];
  readonly reasonNotToType: string | undefined;
  readonly #outputs: readonly (readonly string[])[];

  constructor(code: string) {
    const steps = code.replaceAll('\\\n', '').split(/^(?=[$#] )/m);
    const lines = steps.map((step) => step.trim().split('\n'));
    const prompted = lines.map(([first]) => first!);
    this.commands = prompted.map((line) => line.slice(2).replace(/\s+# .*/, ''));
    this.reasonNotToType = Object.entries(REASONS_NOT_TO_TYPE).find(([, rule]) =>
      rule.test(prompted.join('\n')),
    )?.[0];
    this.#outputs = lines.map(([, ...output]) => output.filter((line) => line !== '…'));
  }

  /** Each command has to print the lines that the example shows, in their order. It may print more. */
  async typeWith(type: Type): Promise<void> {
    // A user copies positions from the real output into later commands, not those of the example.
    const realPositions = new Map<string, string>();
    for (const [index, command] of this.commands.entries()) {
      const output = await type(asTyped(command).replaceAll(POSITION, (shown) => realPositions.get(shown)!));
      const lines = output.split('\n');
      for (const shown of this.#outputs[index]!) {
        const found = lines.findIndex((line) => stablePart(line) === stablePart(shown));
        expect(found, `the line "${shown}" in:\n${output}`).not.to.equal(-1);
        const positions = lines.splice(0, found + 1)[found]!.match(POSITION);
        shown.match(POSITION)?.forEach((position, at) => realPositions.set(position, positions![at]!));
      }
    }
  }
}

function asTyped(command: string): string {
  // The test has no installed command, and no terminal at which it could confirm an undo.
  const line = command.replace(/^shiplog /, 'bin/shiplog ').replace(' undo ', ' undo --yes ');
  // `status` fails while a node is away, as after the example of a failover.
  return line.startsWith('bin/shiplog status') ? `until ${line}; do sleep 1; done` : line;
}

function stablePart(line: string): string {
  return line.replaceAll(UNSTABLE, '…').replaceAll(/\s+/g, ' ').trim();
}

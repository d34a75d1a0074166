import type { Argument, Command, Option } from 'commander';

/** Describes a command with its arguments, flags and subcommands. */
export function* commandFacts(command: Command, subject = command.name()): Generator<string> {
  yield subject;
  for (const [index, argument] of command.registeredArguments.entries()) {
    const name = `argument ${index + 1}`;
    yield* inputFacts(`${subject} ${name}`, argument);
    if (argument.required) yield `${subject} requires ${name}`;
  }
  for (const option of command.options) {
    for (const flag of [option.long, option.short].filter((name) => name !== undefined)) {
      yield* inputFacts(`${subject} ${flag}`, option);
      if (option.required || option.optional) yield `${subject} ${flag} VALUE`;
      if (!option.required) yield `${subject} ${flag} without a value`;
    }
    if (option.mandatory) yield `${subject} requires ${option.long}`;
  }
  for (const child of command.commands) {
    for (const name of [child.name(), ...child.aliases()]) yield* commandFacts(child, `${subject} ${name}`);
  }
}

function* inputFacts(subject: string, input: Argument | Option): Generator<string> {
  yield subject;
  if (input.variadic) yield `${subject} repeats`;
  if (input.defaultValue !== undefined) yield `${subject} defaults to ${JSON.stringify(input.defaultValue)}`;
  if (input.argChoices !== undefined) yield `${subject} requires a listed value`;
  for (const choice of input.argChoices ?? []) yield `${subject} may be ${choice}`;
}

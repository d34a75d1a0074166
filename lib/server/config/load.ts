/**
 * Puts the values of all options together: flags before `SHIPLOG_*` variables before the file before
 * the defaults. What is wrong anywhere is an error, also where a stronger source hides it.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { readConfigFile } from './config-file.ts';
import { didYouMean } from './did-you-mean.ts';
import { Refusal } from './option-types.ts';
import { parseOptions } from './parse-options.ts';
import {
  type Config,
  OPTIONS,
  OPTION_NAMES,
  type OptionName,
  contradictions,
  flagOf,
  variableOf,
} from './schema.ts';
import { isServiceVariable } from './service-variables.ts';
import { shortened, shown } from './shown.ts';

export interface ConfigInput {
  /** Path of the JSON file; without it there is none. */
  readonly file?: string | undefined;
  /** The process's environment; only names that begin with `SHIPLOG_` are looked at. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Values by option name, as the command line gave them. */
  readonly flags: Readonly<Record<string, unknown>>;
}

export type ConfigSource = 'flag' | 'environment' | 'file' | 'default';

export interface LoadedConfig {
  readonly values: Config;
  readonly sources: Readonly<Record<OptionName, ConfigSource>>;
  /**
   * Names of variables that Kubernetes or Docker set for a service of this name: they say nothing to a node.
   */
  readonly passedOver: readonly string[];
}

/** What people are told of them. */
export const PASSED_OVER = 'passed over variables that Kubernetes or Docker set for a service of this name';

/**
 * Variables that begin like options but belong to the command line: the file's path, and the client's node.
 */
const OTHER_VARIABLES: readonly string[] = ['SHIPLOG_CONFIG', 'SHIPLOG_URL'];

const UNKNOWN_SHOWN_MAX = 5;

/**
 * @throws ShiplogError `bad-config` with one line for each thing that is wrong; `bad-flag` where only flags
 * are.
 */
export async function loadConfig(disk: Disk, input: ConfigInput): Promise<LoadedConfig> {
  return composeConfig(input, input.file === undefined ? undefined : await readConfigFile(disk, input.file));
}

/** As `loadConfig`, with the file's content at hand. */
export function composeConfig(input: ConfigInput, fileText: string | undefined): LoadedConfig {
  const fileName = input.file ?? 'configuration';
  const flags = readLayer('flag', input.flags, flagOf, '--');
  const variables = Object.entries(input.environment).filter(
    ([name]) => name.startsWith('SHIPLOG_') && !OTHER_VARIABLES.includes(name),
  );
  const passedOver = variables
    .filter(([name, value]) => isServiceVariable(name, value ?? ''))
    .map(([name]) => name);
  const layers: readonly Layer[] = [
    flags,
    readEnvironment(variables.filter(([name]) => !passedOver.includes(name))),
    fileText === undefined ? { source: 'file', values: {}, problems: [] } : readFile(fileName, fileText),
  ];

  const values: Partial<Record<OptionName, unknown>> = {};
  const sources: Partial<Record<OptionName, ConfigSource>> = {};
  for (const name of OPTION_NAMES) {
    const layer = layers.find((each) => each.values[name] !== undefined);
    values[name] = layer === undefined ? OPTIONS[name].fallback : layer.values[name];
    sources[name] = layer?.source ?? 'default';
  }
  const config = values as Config;

  const problems = layers.flatMap((layer) => layer.problems);
  // Whether values fit each other can only be said of values that are right by themselves.
  if (problems.length === 0) {
    for (const [name, complaint] of contradictions(config)) {
      problems.push(`${whereOf(name, sources[name]!, fileName)}: ${complaint}`);
    }
  }
  if (problems.length > 0) {
    throw new ShiplogError(
      problems.length === flags.problems.length ? 'bad-flag' : 'bad-config',
      problems.join('\n'),
    );
  }
  return { values: config, sources: sources as Record<OptionName, ConfigSource>, passedOver };
}

interface Layer {
  readonly source: ConfigSource;
  readonly values: Partial<Record<OptionName, unknown>>;
  readonly problems: readonly string[];
}

function readFile(path: string, text: string): Layer {
  const { options, problems } = parseOptions(path, text);
  const layer = readLayer('file', options, (name) => `${path}: ${name}`, `${path}: `);
  return { ...layer, problems: [...problems, ...layer.problems] };
}

function readEnvironment(variables: readonly (readonly [name: string, value: string | undefined])[]): Layer {
  const optionOf = new Map<string, OptionName>(OPTION_NAMES.map((name) => [variableOf(name), name]));
  const unknown = variables.map(([variable]) => variable).filter((variable) => !optionOf.has(variable));
  // An empty variable is how service managers say that it is not set.
  const values = Object.fromEntries(
    variables.flatMap(([variable, value]) =>
      optionOf.has(variable) && value !== '' ? [[optionOf.get(variable), value]] : [],
    ),
  );
  const layer = readLayer('environment', values, variableOf, '');
  return { ...layer, problems: [...describeUnknown(unknown, [...optionOf.keys()], ''), ...layer.problems] };
}

/**
 * Judges what one source says. `where` names an option's place in it, `prefix` stands before a name that is
 * no option.
 */
function readLayer(
  source: ConfigSource,
  raw: Readonly<Record<string, unknown>>,
  where: (name: OptionName) => string,
  prefix: string,
): Layer {
  const values: Partial<Record<OptionName, unknown>> = {};
  const names = Object.keys(raw).filter((name) => raw[name] !== undefined);
  const problems = [
    ...describeUnknown(
      names.filter((name) => !isOptionName(name)),
      OPTION_NAMES,
      prefix,
    ),
  ];
  for (const name of names.filter(isOptionName)) {
    const value = OPTIONS[name].type(raw[name]);
    if (value instanceof Refusal) {
      problems.push(`${where(name)}${value.place} is ${shown(value.got)}, expected ${value.expected}`);
    } else {
      values[name] = value;
    }
  }
  return { source, values: problems.length > 0 ? {} : values, problems };
}

/** Names the first few: a data file that is taken for a configuration has thousands. */
function describeUnknown(
  names: readonly string[],
  known: readonly string[],
  prefix: string,
): readonly string[] {
  const first = names
    .slice(0, UNKNOWN_SHOWN_MAX)
    .map((name) => `${prefix}${shortened(name)} is no option${didYouMean(name, known)}`);
  const more = names.length - first.length;
  return more === 0 ? first : [...first, `${prefix}${more} more names are no options`];
}

function isOptionName(name: string): name is OptionName {
  return Object.hasOwn(OPTIONS, name);
}

function whereOf(name: OptionName, source: ConfigSource, file: string): string {
  if (source === 'flag') return flagOf(name);
  if (source === 'environment') return variableOf(name);
  return source === 'file' ? `${file}: ${name}` : name;
}

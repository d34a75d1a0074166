/**
 * Merges the sources of configuration. Flags override `SHIPLOG_*` variables, which override the file, which
 * overrides the defaults. An invalid value is an error even if another source overrides it.
 */
import { ShiplogError } from '../base/errors.ts';
import type { Disk } from '../env/disk/disk.ts';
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
  /** The path of the JSON configuration file, if there is one. */
  readonly file?: string | undefined;
  /** The process's environment. Only variables that begin with `SHIPLOG_` are read. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The values from the command line, by option name. */
  readonly flags: Readonly<Record<string, unknown>>;
}

export type ConfigSource = 'flag' | 'environment' | 'file' | 'default';

export interface LoadedConfig {
  readonly values: Config;
  readonly sources: Readonly<Record<OptionName, ConfigSource>>;
  /**
   * The `SHIPLOG_*` variables that were ignored. Kubernetes and Docker set such variables automatically for a
   * service named shiplog, so they are not meant as options.
   */
  readonly ignoredVariables: readonly string[];
}

/**
 * The log message for ignored environment variables. Kubernetes and Docker set `SHIPLOG_*` variables for a
 * service named shiplog, and those are not meant as options.
 */
export const IGNORED_VARIABLES_MESSAGE =
  'passed over variables that Kubernetes or Docker set for a service of this name';

/**
 * These variables start with `SHIPLOG_` but are not options of a node. The command-line program reads them,
 * so the configuration skips them.
 */
const OTHER_VARIABLES: readonly string[] = [
  'SHIPLOG_CONFIG',
  'SHIPLOG_URL',
  'SHIPLOG_USE_PROXY',
  'SHIPLOG_NO_PASSWORD',
];

const UNKNOWN_SHOWN_MAX = 5;

/**
 * Reads and validates the configuration.
 * @throws ShiplogError `bad-config` with one line per problem, or `bad-flag` if only flags are wrong.
 */
export async function loadConfig(disk: Disk, input: ConfigInput): Promise<LoadedConfig> {
  return composeConfig(input, input.file === undefined ? undefined : await readConfigFile(disk, input.file));
}

/** Works like `loadConfig`, but takes the file's content instead of reading it. */
export function composeConfig(input: ConfigInput, fileText: string | undefined): LoadedConfig {
  const fileName = input.file ?? 'configuration';
  const flags = readLayer('flag', input.flags, flagOf, '--');
  const variables = Object.entries(input.environment).filter(
    ([name]) => name.startsWith('SHIPLOG_') && !OTHER_VARIABLES.includes(name),
  );
  const ignoredVariables = variables
    .filter(([name, value]) => isServiceVariable(name, value ?? ''))
    .map(([name]) => name);
  const layers: readonly Layer[] = [
    flags,
    readEnvironment(variables.filter(([name]) => !ignoredVariables.includes(name))),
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
  // Check for contradictions between options only if every single value is valid.
  if (problems.length === 0) {
    for (const [name, message] of contradictions(config)) {
      problems.push(`${whereOf(name, sources[name]!, fileName)}: ${message}`);
    }
  }
  if (problems.length > 0) {
    throw new ShiplogError(
      problems.length === flags.problems.length ? 'bad-flag' : 'bad-config',
      problems.join('\n'),
    );
  }
  return { values: config, sources: sources as Record<OptionName, ConfigSource>, ignoredVariables };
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
  // Treat an empty variable as unset. Service managers often clear a variable by setting it to "".
  // The archive's key file is the exception: a template that has lost its value must not turn encryption off.
  const values = Object.fromEntries(
    variables.flatMap(([variable, value]) => {
      const name = optionOf.get(variable);
      return name !== undefined && (value !== '' || name === 'archiveKeyFile') ? [[name, value]] : [];
    }),
  );
  const layer = readLayer('environment', values, variableOf, '');
  return { ...layer, problems: [...describeUnknown(unknown, [...optionOf.keys()], ''), ...layer.problems] };
}

/**
 * Validates the option values from one source: the configuration file, the environment or the flags.
 * @param where returns an option's name as that source spells it, such as `--data-dir`, for error messages.
 * @param prefix is put before an unknown option's name in error messages. For flags it is `--`.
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

/**
 * Returns error messages for the first few unknown option names. The limit matters if the user passes a JSON
 * data file as the configuration by mistake: each of its thousands of keys would be an unknown option.
 */
function describeUnknown(
  names: readonly string[],
  known: readonly string[],
  prefix: string,
): readonly string[] {
  const first = names
    .slice(0, UNKNOWN_SHOWN_MAX)
    .map((name) => `${prefix}${shortened(name)} is not a known option${didYouMean(name, known)}`);
  const more = names.length - first.length;
  return more === 0 ? first : [...first, `${prefix}${more} more options are unknown`];
}

function isOptionName(name: string): name is OptionName {
  return Object.hasOwn(OPTIONS, name);
}

function whereOf(name: OptionName, source: ConfigSource, file: string): string {
  if (source === 'flag') return flagOf(name);
  if (source === 'environment') return variableOf(name);
  return source === 'file' ? `${file}: ${name}` : name;
}

/** Reads one profile of an AWS credentials file. No message quotes a value. */
import { ShiplogError } from '../base/errors.ts';
import { contentLines } from '../base/typed-text.ts';

const SECTION = /^\[\s*(.*?)\s*\]/;
const SETTING = /^(?:export\s+)?(\w+)\s*[=:]\s*(\S.*)$/;
const QUOTED_VALUE = /^(["'])(.*?)\1\s*(?:[#;].*)?$/;
/** A comment needs a space before it, because the secret of a private store may hold a `#` or a `;`. */
const COMMENT = /\s[#;].*/;
/** Settings above the first heading are kept under this name. */
const NO_SECTION = '';

export interface Setting {
  /** The value has no quotation marks around it, and no comment. */
  readonly value: string;
  /** This is all that follows the equals sign. */
  readonly verbatim: string;
}

/**
 * Returns the settings of a profile, with names in upper case. Settings without a heading stand in for a
 * missing `[default]`.
 * @throws ShiplogError `bad-config` if the file has no settings for the profile.
 */
export function profileIn(
  { path, text }: { readonly path: string; readonly text: string },
  profile: string,
): ReadonlyMap<string, Setting> {
  const sections = sectionsOf(text);
  const settings =
    sections.get(profile) ??
    sections.get(`profile ${profile}`) ??
    (profile === 'default' ? sections.get(NO_SECTION) : undefined);
  if (settings !== undefined) return settings;
  const others = [...sections.keys()].filter((name) => name !== NO_SECTION).map((name) => `[${name}]`);
  const advice =
    others.length === 0
      ? `expected the lines [${profile}], aws_access_key_id = ID and aws_secret_access_key = SECRET`
      : `the file has ${others.join(', ')}, and AWS_PROFILE chooses the section`;
  throw new ShiplogError(
    'bad-config',
    `${path}: the section [${profile}] has no AWS_ACCESS_KEY_ID; ${advice}`,
  );
}

/** Formats the value of a setting so that `profileIn` reads it back unchanged. */
export function formatSetting(value: string): string {
  if (valueOf(value) === value) return value;
  return value.includes('"') ? `'${value}'` : `"${value}"`;
}

function sectionsOf(content: string): ReadonlyMap<string, ReadonlyMap<string, Setting>> {
  const sections = new Map<string, Map<string, Setting>>();
  let section = NO_SECTION;
  for (const { text } of contentLines(content)) {
    section = SECTION.exec(text)?.[1] ?? section;
    const setting = SETTING.exec(text);
    if (setting === null) continue;
    const settings = sections.get(section) ?? new Map<string, Setting>();
    const verbatim = setting[2]!;
    const value = valueOf(verbatim);
    if (value !== '') settings.set(setting[1]!.toUpperCase(), { value, verbatim });
    sections.set(section, settings);
  }
  return sections;
}

function valueOf(text: string): string {
  return QUOTED_VALUE.exec(text)?.[2] ?? text.replace(COMMENT, '').trim();
}

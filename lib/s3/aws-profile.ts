/**
 * Reads one profile of an AWS credentials file. No message quotes a value.
 *
 * AWS's own loader misreads such files: it keeps quotation marks, cuts `"a #b"`, and needs the line `[default]`.
 */
import { ShiplogError } from '../base/errors.ts';
import { contentLines } from '../base/typed-text.ts';

const SECTION = /^\[\s*(.*?)\s*\]/;
const SETTING = /^(?:export\s+)?(\w+)\s*[=:]\s*(\S.*)$/;
const QUOTED_VALUE = /^(["'])(.*?)\1\s*(?:[#;].*)?$/;
/** A comment needs a space before it, because the secret of a private store may hold a `#` or a `;`. */
const COMMENT = /\s[#;].*/;
/** Settings above the first heading are kept under this name. */
const NO_SECTION = '';

/**
 * Returns the settings of a profile, with names in upper case. Settings without a heading stand in for a
 * missing `[default]`.
 * @throws ShiplogError `bad-config` if the file has no settings for the profile.
 */
export function profileIn(
  { path, text }: { readonly path: string; readonly text: string },
  profile: string,
): ReadonlyMap<string, string> {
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

function sectionsOf(content: string): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const sections = new Map<string, Map<string, string>>();
  let section = NO_SECTION;
  for (const { text } of contentLines(content)) {
    section = SECTION.exec(text)?.[1] ?? section;
    const setting = SETTING.exec(text);
    if (setting === null) continue;
    const settings = sections.get(section) ?? new Map<string, string>();
    const value = valueOf(setting[2]!);
    if (value !== '') settings.set(setting[1]!.toUpperCase(), value);
    sections.set(section, settings);
  }
  return sections;
}

function valueOf(text: string): string {
  return QUOTED_VALUE.exec(text)?.[2] ?? text.replace(COMMENT, '').trim();
}

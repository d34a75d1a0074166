/**
 * A public surface is a list of facts for each area. A fact is one line of text, such as `shiplog get --json`,
 * and a detail of a fact begins with that fact.
 */

export const AREAS = [
  'chart',
  'codes',
  'commands',
  'exports',
  'json',
  'metrics',
  'openapi',
  'options',
] as const;

export type Area = (typeof AREAS)[number];
export type Surface = Readonly<Record<Area, readonly string[]>>;

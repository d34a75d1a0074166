const LENGTH_MAX = 80;

/** Formats a value as one short line for an error message. */
export function shown(value: unknown): string {
  return shortened(JSON.stringify(value) ?? String(value));
}

export function shortened(text: string): string {
  return text.length > LENGTH_MAX ? `${text.slice(0, LENGTH_MAX - 3)}...` : text;
}

/** Formats numbers and times for the page, and reads such times back. */

export function amount(count: number, noun: string): string {
  return `${digits(count)} ${noun}${count === 1 ? '' : 's'}`;
}

export function digits(count: number): string {
  return Math.round(count).toLocaleString('en');
}

/** Formats a time as `2027-01-05 09:30:00` in the browser's zone. Swedish is the locale with that format. */
export function localTime(time: string | Date): string {
  return new Date(time).toLocaleString('sv');
}

/**
 * Converts a local time such as `09:30` or `2027-01-05 09:30:15` to ISO 8601. Any other text stays as it is,
 * and the node judges it.
 */
export function momentOf(text: string, now: Date): string {
  const match = /^(?:(\d{4}-\d\d-\d\d) )?(\d\d:\d\d)(:\d\d)?$/.exec(text);
  if (match === null) return text;
  const [, day = localTime(now).slice(0, 10), minute, second = ':00'] = match;
  const time = new Date(`${day}T${minute}${second}`);
  // A Date turns a time that does not exist, such as February 30, into another one.
  return localTime(time) === `${day} ${minute}${second}` ? time.toISOString() : text;
}

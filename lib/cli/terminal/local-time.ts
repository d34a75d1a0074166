/**
 * Formats a time in this machine's time zone, such as `2027-01-05T10:30:00.250+01:00`. The text is exact, so
 * the user can paste it wherever a command takes a moment.
 */
export function localTime(time: number | string): string {
  const date = new Date(time);
  const offsetMinutes = -date.getTimezoneOffset();
  if (offsetMinutes === 0) return date.toISOString();
  const reading = new Date(date.getTime() + offsetMinutes * 60_000).toISOString().slice(0, -'Z'.length);
  const hours = twoDigits(Math.floor(Math.abs(offsetMinutes) / 60));
  const minutes = twoDigits(Math.abs(offsetMinutes) % 60);
  return `${reading}${offsetMinutes < 0 ? '-' : '+'}${hours}:${minutes}`;
}

function twoDigits(value: number): string {
  return String(value).padStart(2, '0');
}

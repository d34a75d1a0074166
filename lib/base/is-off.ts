/** Returns true for the ways in which programs and shells write a flag that is not set. */
export function isOff(text: string): boolean {
  return /^(?:false|f|no|n|off|0|none|null|undefined)$/i.test(text);
}

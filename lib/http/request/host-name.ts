/** The host and port in a Host header, an Origin header or a URL. */
export interface HostName {
  /** The host name in lower case. An IPv6 address keeps its brackets. */
  readonly name: string;
  readonly port: string | undefined;
}

/** Parses `name` or `name:port`, and returns undefined for anything else. */
export function parseHostName(text: string): HostName | undefined {
  const match = /^(\[[0-9a-f:.]+\]|[\w.~-]+)(?::(\d{0,5}))?$/i.exec(text);
  return match === null
    ? undefined
    : { name: match[1]!.toLowerCase(), port: match[2] === '' ? undefined : match[2] };
}

/** Parses the machines on the command line of `shiplog init`, each written as `[NAME=]HOST[:PORT]`. */
import { isIP } from 'node:net';
import { ShiplogError } from '../../base/errors.ts';
import { OPTIONS } from '../../config/schema.ts';

export interface Machine {
  /** The name of the node, of its folder and of its systemd instance. */
  readonly name: string;
  /** A DNS name in lower case, or an IP address without brackets. */
  readonly host: string;
  readonly port: number;
  readonly isReadReplica?: boolean | undefined;
}

/** A machine's name is also a DNS name in its certificate, so it has to be a valid label. */
export const MACHINE_NAME = /^[a-z]([a-z\d-]{0,61}[a-z\d])?$/;
export const WITNESS_NAME = 'witness';
/** The cluster's folder and the machines' folders use these names for other things. */
const RESERVED_NAMES: readonly string[] = ['ca', 'client', 'shared', 'bucket-ca', 'arbiter-ca'];

const DNS_NAME = /^(?=.{1,253}$)([a-z\d]([a-z\d-]{0,61}[a-z\d])?(\.(?!$)|$))+$/;
/** The unit gives a node no right to bind a privileged port. */
const PORT_MIN = 1024;
const PORT_MAX = 65_535;

/**
 * Parses a machine. Without a name, it takes the first label of its DNS name, or else `node` and a number.
 * @param others the machines that the cluster already has.
 * @throws ShiplogError `bad-flag` if the text is malformed, or another machine has that name or address.
 */
export function parseMachine(text: string, others: readonly Machine[], defaultName?: string): Machine {
  if (/[@/]/.test(text)) {
    // The message does not quote the text, because a URL may contain a password.
    throw new ShiplogError('bad-flag', 'a machine is [NAME=]HOST[:PORT], without a scheme, a user or a path');
  }
  const refuse = (fault: string): never => {
    throw new ShiplogError('bad-flag', `the machine ${JSON.stringify(text)} ${fault}`);
  };
  const [, givenName, address = ''] = /^(?:([^=]*)=)?(.*)$/s.exec(text)!;
  const [hostText, portText = String(OPTIONS.port.fallback)] = splitAtPort(address);

  const host =
    parseHost(hostText) ??
    refuse('has no valid host, expected a DNS name, 10.0.0.1, fd00::1 or [fd00::1]:4455');
  if (host === '0.0.0.0' || host === '::') refuse('is no address under which others can reach it');

  const port = Number(portText);
  if (!/^\d+$/.test(portText) || port < PORT_MIN || port > PORT_MAX) {
    refuse(`has no valid port, expected ${PORT_MIN} to ${PORT_MAX}`);
  }
  const twin = others.find((other) => other.host === host && other.port === port);
  if (twin !== undefined) refuse(`has the address of ${twin.name}`);

  const name = givenName ?? defaultName ?? nameFor(host, others);
  if (!MACHINE_NAME.test(name)) {
    refuse('has no valid name, expected a lower-case letter, then up to 62 letters, digits or dashes');
  }
  if (RESERVED_NAMES.includes(name) || others.some((other) => other.name === name)) {
    refuse(`can't have the name ${name}, which is taken: choose one with NAME=${address}`);
  }
  return { name, host, port };
}

/** @throws ShiplogError `bad-flag` if no machine has the name. */
export function machineNamed(machines: readonly Machine[], name: string): Machine {
  const machine = machines.find((each) => each.name === name);
  if (machine !== undefined) return machine;
  const known = machines.map((each) => each.name).join(', ');
  throw new ShiplogError('bad-flag', `there is no machine ${JSON.stringify(name)}, expected one of ${known}`);
}

/** Returns the normal form of a DNS name or an IP address, or undefined if the text is neither. */
export function parseHost(text: string): string | undefined {
  if (isIP(text) === 4) return text;
  if (isIP(text) === 6) return URL.parse(`https://[${text}]`)?.hostname.slice(1, -1);
  const name = text.toLowerCase();
  // A URL reads a name such as 10.0.1 as an address, and refuses one such as 10.0.0.256.
  return DNS_NAME.test(name) && URL.parse(`https://${name}`)?.hostname === name ? name : undefined;
}

/** Returns true for an IP address, and false for a DNS name. */
export function isAddress(host: string): boolean {
  return isIP(host) !== 0;
}

export function urlOfMachine({ host, port }: Machine): string {
  return `https://${bracketed(host)}:${port}`;
}

/** Puts an IPv6 address into brackets, as URLs and scp need it. */
export function bracketed(host: string): string {
  return isIP(host) === 6 ? `[${host}]` : host;
}

function splitAtPort(address: string): readonly [host: string, port?: string | undefined] {
  const match = /^\[(.*:.*)\](?::(.*))?$/.exec(address) ?? /^([^:]*):([^:]*)$/.exec(address);
  return match === null ? [address] : [match[1]!, match[2]];
}

function nameFor(host: string, others: readonly Machine[]): string {
  const label = host.split('.')[0]!;
  if (MACHINE_NAME.test(label)) return label;
  let number = others.filter(({ name }) => name !== WITNESS_NAME).length + 1;
  while (others.some(({ name }) => name === `node${number}`)) number += 1;
  return `node${number}`;
}

/**
 * The exit codes of `shiplog`. Codes of 64 and above say why a node stopped, so that a service manager can
 * decide whether to restart it. For example, a restart is pointless if the data or the configuration is bad.
 */
import { type ErrorCode, isShiplogError, isDiskFull } from '../base/errors.ts';
import { TransportError } from '../env/network/transport.ts';

export const EXIT_CODES = {
  ok: { code: 0, meaning: 'success' },
  failed: { code: 1, meaning: 'failed; the message says why' },
  usage: { code: 2, meaning: 'the command line is wrong' },
  notFound: { code: 3, meaning: 'the key or the node does not exist' },
  unreachable: { code: 4, meaning: 'the node did not respond' },
  notEqual: { code: 5, meaning: 'verification found a difference or damage' },
  outcomeUnknown: {
    code: 6,
    meaning: 'the outcome of a write or promotion is unknown, or a write is stored but not confirmed',
  },
  promotionRefused: { code: 7, meaning: 'the promotion was refused; the message says what to do next' },
  positionLost: {
    code: 8,
    meaning: "the requested log position is not in the cluster's history, or no longer in the log",
  },
  notChecked: { code: 9, meaning: 'verification found nothing wrong, but could not check everything' },
  archiveKeyNeeded: { code: 10, meaning: 'the archive needs another key; the message names it' },
  logDamaged: { code: 66, meaning: 'the log is damaged' },
  diskFailed: { code: 67, meaning: 'the disk failed' },
  dataDirectoryInUse: { code: 68, meaning: 'another process uses the data directory' },
  portInUse: { code: 69, meaning: 'the port is taken' },
  dataDirectoryInvalid: { code: 70, meaning: 'the data directory can not be used' },
  storeFailed: { code: 71, meaning: 'the database reported an error' },
  diskFull: { code: 74, meaning: 'the disk is full' },
  retryLater: { code: 75, meaning: 'temporarily refused; a retry may succeed' },
  noPermission: {
    code: 77,
    meaning: 'not permitted, or the access token or certificate is not enough',
  },
  badConfig: { code: 78, meaning: 'the configuration is wrong' },
} as const;

export type ExitReason = keyof typeof EXIT_CODES;

export function exitCodeOf(error: unknown, { hasNodeStarted = false } = {}): number {
  return EXIT_CODES[exitReasonOf(error, hasNodeStarted)].code;
}

const REASON_OF_ERROR: Partial<Record<ErrorCode, ExitReason>> = {
  'not-found': 'notFound',
  'outcome-unknown': 'outcomeUnknown',
  'ack-timeout': 'outcomeUnknown',
  'not-shown-yet': 'outcomeUnknown',
  'position-lost': 'positionLost',
  'position-compacted': 'positionLost',
  'promotion-refused': 'promotionRefused',
  'archive-damaged': 'notEqual',
  'archive-key-needed': 'archiveKeyNeeded',
  'log-damaged': 'logDamaged',
  'log-poisoned': 'diskFailed',
  'data-directory-in-use': 'dataDirectoryInUse',
  'port-in-use': 'portInUse',
  // The node can't bind its listen address. A retry may succeed, because a machine that is still booting may
  // get that address later.
  'no-such-address': 'retryLater',
  'data-directory-invalid': 'dataDirectoryInvalid',
  'store-failed': 'storeFailed',
  'disk-full': 'diskFull',
  'not-ready': 'retryLater',
  'not-primary': 'retryLater',
  'no-primary': 'retryLater',
  'too-few-replicas': 'retryLater',
  'not-in-step': 'retryLater',
  'position-not-reached': 'retryLater',
  'limit-reached': 'retryLater',
  overloaded: 'retryLater',
  stopping: 'retryLater',
  timeout: 'retryLater',
  'promotion-under-way': 'retryLater',
  'token-required': 'noPermission',
  'scope-required': 'noPermission',
  'prefix-required': 'noPermission',
  'certificate-required': 'noPermission',
  'bad-config': 'badConfig',
  'bad-flag': 'usage',
};

const REASON_OF_SYSTEM_ERROR: Readonly<Record<string, ExitReason>> = {
  EADDRINUSE: 'portInUse',
  EACCES: 'noPermission',
  EPERM: 'noPermission',
  EROFS: 'noPermission',
  EIO: 'diskFailed',
  ENOSPC: 'diskFull',
  EDQUOT: 'diskFull',
  // SQLite reports missing permissions with the next two codes. The affected file is either the database or
  // the data directory's lock file, which is also opened through SQLite.
  SQLITE_CANTOPEN: 'noPermission',
  SQLITE_READONLY: 'noPermission',
};

function exitReasonOf(error: unknown, hasNodeStarted: boolean): ExitReason {
  if (error instanceof TransportError) return 'unreachable';
  if (isShiplogError(error)) return REASON_OF_ERROR[error.code] ?? 'failed';
  // The system error may be wrapped in other errors, so walk the chain of causes.
  for (let each = error; each instanceof Error; each = each.cause) {
    if (isDiskFull(each)) return 'diskFull';
    const { code = '' } = each as NodeJS.ErrnoException;
    // A node starts only on a writable file system. The kernel makes that read-only after a disk error.
    if (code === 'EROFS' && hasNodeStarted) return 'diskFailed';
    const reason = code.startsWith('SQLITE_IOERR') ? 'diskFailed' : REASON_OF_SYSTEM_ERROR[code];
    if (reason !== undefined) return reason;
  }
  return 'failed';
}

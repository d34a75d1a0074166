/**
 * Turns system errors into messages that name the file. For a call on a descriptor, Node.js only says
 * `EIO: i/o error, write`.
 */
import { constants } from 'node:os';
import { DiskFullError, ShiplogError } from '../base/errors.ts';
import { SECRET_FOR_PATH, mayQuoteSecret } from '../base/secret-path.ts';

/** Wraps an operating system error as its `cause`, and copies its `code`, `errno` and `syscall`. */
export class SystemError extends Error {
  readonly code: string | undefined;
  readonly errno: number | undefined;
  readonly syscall: string | undefined;
  readonly path: string;

  constructor(message: string, cause: NodeJS.ErrnoException, path: string) {
    super(message, { cause });
    this.name = 'SystemError';
    this.code = systemCodeOf(cause);
    this.errno = cause.errno;
    this.syscall = cause.syscall;
    this.path = path;
  }
}

/**
 * Wraps a system error in the message "can not <action> <path>: <reason>".
 * @returns a DiskFullError for ENOSPC and EDQUOT, otherwise a SystemError.
 */
export function describeSystemError(cause: NodeJS.ErrnoException, action: string, path: string): Error {
  if (isOutOfSpace(cause)) {
    return new DiskFullError(`can not ${action} ${path}: ${reasonOf(cause)}`, { cause });
  }
  return new SystemError(`can not ${action} ${path}: ${reasonOf(cause)}`, cause, path);
}

/**
 * Never returns a DiskFullError, which would make callers retry. Retrying a failed sync is unsafe: the kernel
 * has already dropped the written data.
 */
export function describeSyncError(cause: NodeJS.ErrnoException, path: string): Error {
  return new SystemError(`can not sync ${path}: ${reasonOf(cause)}`, cause, path);
}

/** Returns the error for a file that the configuration names. It gives the path and the reason once each. */
export function unreadableFile(path: string, error: unknown): ShiplogError {
  if (mayQuoteSecret(error, path)) return new ShiplogError('bad-config', SECRET_FOR_PATH);
  const cause = error instanceof SystemError ? error.cause : error;
  return new ShiplogError('bad-config', `${path} can't be read: ${reasonOf(cause as Error)}`, {
    cause: error,
  });
}

export function isMissing(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOENT' || code === 'ENOTDIR';
}

/** Recognises EDQUOT by its errno, because Node.js has no name for it. */
export function systemCodeOf({ code, errno }: NodeJS.ErrnoException): string | undefined {
  return errno === -constants.errno.EDQUOT ? 'EDQUOT' : code;
}

/** Returns whether a raw error from Node.js means a full disk or an exhausted quota. */
export function isOutOfSpace(error: NodeJS.ErrnoException): boolean {
  const code = systemCodeOf(error);
  return code === 'ENOSPC' || code === 'EDQUOT';
}

function reasonOf(error: NodeJS.ErrnoException): string {
  switch (systemCodeOf(error)) {
    case 'EACCES':
    case 'EPERM':
      return (
        `permission denied (${error.code}); let the user of this process read and write it, ` +
        'or name another place'
      );
    case 'EROFS':
      return 'the file system is read-only (EROFS); remount it for writing, or name another place';
    case 'ENOSPC':
      return 'no space is left on the device (ENOSPC)';
    case 'EDQUOT':
      return "the user's disk quota is used up (EDQUOT)";
    case 'EFBIG':
      return 'the file may not grow any further (EFBIG); raise the limit (ulimit -f, LimitFSIZE=)';
    case 'ENOENT':
      return 'there is no such file or directory (ENOENT)';
    case 'EEXIST':
    case 'ENOTDIR':
      return `there is a file where a directory is expected (${error.code}); name another place`;
    case 'EISDIR':
      return 'there is a directory where a file is expected (EISDIR); name another place';
    case 'EMFILE':
    case 'ENFILE':
      return `too many files are open (${error.code}); raise the limit (ulimit -n, LimitNOFILE=)`;
    default:
      return error.message;
  }
}

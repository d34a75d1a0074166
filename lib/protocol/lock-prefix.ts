/** A lock is a key with this prefix and a deadline. Clients of every release keep their locks there. */
export const LOCK_PREFIX = 'lock/';

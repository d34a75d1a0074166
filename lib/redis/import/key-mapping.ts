/** Maps the names of keys in Redis to the keys under which an import stores them. */
import { isUtf8 } from 'node:buffer';
import { LIMITS } from '../../base/limits.ts';
import { type Bytes, bytesOfText } from '../evaluator/resp/reply.ts';
import { KeyLayout, isDatabasePrefix, withKey } from '../evaluator/stored/key-layout.ts';

export class KeyMapping {
  readonly addedPrefix: string;
  /** The gateway's layout, if the keys go into one of its databases. */
  readonly layout: KeyLayout | undefined;

  constructor(addedPrefix: string) {
    this.addedPrefix = addedPrefix;
    this.layout = isDatabasePrefix(addedPrefix) ? new KeyLayout(addedPrefix) : undefined;
  }

  /** Says why a name can't be stored. The gateway's layout takes every name, because it hashes such ones. */
  faultOf(name: Bytes): string | undefined {
    if (this.layout !== undefined) return undefined;
    const sizeBytes = Buffer.byteLength(this.addedPrefix) + name.length;
    if (!isUtf8(Buffer.from(name, 'latin1'))) return 'key that is not UTF-8 text';
    if (sizeBytes === 0) return 'empty key';
    return sizeBytes > LIMITS.keyBytesMax ? `key longer than ${LIMITS.keyBytesMax} bytes` : undefined;
  }

  storedKey(name: Bytes): string {
    return this.layout?.storedKey(name) ?? this.addedPrefix + Buffer.from(name, 'latin1').toString();
  }

  storedValue(name: Bytes, value: Bytes): Bytes {
    return this.layout?.isOrdinary(name) === false ? withKey(name, value) : value;
  }

  /** Reverses `storedKey` for a key that is not hashed. Returns undefined if no name is stored there. */
  nameOf(storedKey: string): Bytes | undefined {
    const name = bytesOfText(storedKey.slice(this.addedPrefix.length));
    return this.storedKey(name) === storedKey ? name : undefined;
  }
}

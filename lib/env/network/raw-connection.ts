/**
 * A bare TCP or TLS connection, for callers that implement HTTP themselves. The load generator uses it to
 * save CPU, because the generator must be faster than the node that it measures.
 */
export interface RawConnection {
  /** Sends the buffers with one system call if possible. They must not change until they are sent. */
  write(buffers: readonly Uint8Array[]): void;
  /** Closes the connection. No handler is called afterwards. */
  close(): void;
}

export interface RawHandlers {
  /** Receives incoming bytes. The buffer is reused after the call. */
  readonly onBytes: (bytes: Buffer) => void;
  /** Called once if the connection ends for any reason other than `close`. */
  readonly onLost: (error: Error) => void;
}

/** @throws TransportError if connecting fails. */
export type RawConnect = (baseUrl: string, handlers: RawHandlers) => Promise<RawConnection>;

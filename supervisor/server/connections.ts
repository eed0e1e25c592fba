import type { CertificateId } from "../../lib/pki/model.ts";

/** An open connection whose client certificate was issued by the operator CA. */
export interface AuthenticatedConnection {
  readonly number: number;
  readonly identity: CertificateId;
  /** Closes the connection immediately, even in the middle of a response. */
  readonly end: () => void;
}

/**
 * Numbers the connections of both listeners in the order they open. A change can only be confirmed over a connection
 * that was opened after it.
 */
export interface ConnectionRegistry {
  /** Returns the number for a new connection. */
  open(): number;
  readonly last: number;
  certified(): readonly AuthenticatedConnection[];
  /** Registers the function with which the TLS listener lists its open connections. */
  listWith(list: ConnectionRegistry["certified"]): void;
}

export function createConnectionRegistry(): ConnectionRegistry {
  let last = 0;
  let list: ConnectionRegistry["certified"] | undefined;
  return {
    open: () => (last += 1),
    get last() {
      return last;
    },
    certified: () => list?.() ?? [],
    listWith: (provider) => void (list = provider),
  };
}

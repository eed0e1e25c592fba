import type { ClientIdentity } from "../../lib/pki/model.ts";

/** An open connection that has shown a certificate of the operators' CA. */
export interface Certified {
  readonly number: number;
  readonly identity: Pick<ClientIdentity, "issuer" | "serial">;
  /** At once, in the middle of an answer too. */
  readonly end: () => void;
}

/** Connections of both doors, numbered as they are opened: what confirms a change must have come after it. */
export interface Connections {
  /** The number of one that is opened now. */
  open(): number;
  readonly last: number;
  certified(): readonly Certified[];
  /** The door that takes certificates knows which are open. */
  listWith(list: Connections["certified"]): void;
}

export function countConnections(): Connections {
  let last = 0;
  let list: Connections["certified"] | undefined;
  return {
    open: () => (last += 1),
    get last() {
      return last;
    },
    certified: () => list?.() ?? [],
    listWith: (given) => void (list = given),
  };
}

import type { Meta } from "./meta.ts";
import type { HandoverDone } from "./model.ts";

/** The last restore onto this node. A reset forgets it. */
export interface Restored {
  readonly datastore: "etcd" | "sqlite";
  /** The names of the controllers that the backup's data knows. */
  readonly controllers: readonly string[];
  /** The other machines among them and among later ones, where their address is known, until they have joined anew. */
  readonly former: readonly { readonly name: string; readonly address: string }[];
  /** Only at a first boot, which goes on from the backup's data instead of founding a cluster. */
  readonly firstBoot?: { readonly isUnpacked: boolean; readonly handedOver?: HandoverDone };
}

export function readRestored(meta: Pick<Meta, "get">): Restored | undefined {
  const text = meta.get("restored");
  return text === undefined ? undefined : (JSON.parse(text) as Restored);
}

export const recordRestored = (meta: Pick<Meta, "set">, restored: Restored): void =>
  meta.set("restored", JSON.stringify(restored));

import type { CniHandoverCondition } from "../api/records.ts";
import type { CompletedCniHandover } from "./model.ts";
import type { KeyValueRepository } from "./meta.ts";

/**
 * Stores the status of the CNI handover to GitOps, and its result once it is complete. On a node in service, only a
 * reset clears them.
 */
export interface CniHandoverRepository {
  condition(): CniHandoverCondition | undefined;
  /** Updates the condition. `atMs` is kept if the status, reason and message are unchanged. */
  set(condition: CniHandoverCondition): void;
  done(): CompletedCniHandover | undefined;
  /** Records the completed handover and sets the condition to True. */
  finish(done: CompletedCniHandover): void;
  /** Clears the handover. Use it only when a first boot restarts before k0s has run, possibly for another cluster. */
  forget(): void;
}

/**
 * Creates the repository on top of the `meta` table, because each record is a single value that older releases can
 * ignore.
 */
export function createCniHandoverRepository(
  meta: Pick<KeyValueRepository, "get" | "set" | "remove">,
): CniHandoverRepository {
  const read = <T>(key: "handover" | "handed-over"): T | undefined => {
    const text = meta.get(key);
    return text === undefined ? undefined : (JSON.parse(text) as T);
  };
  const condition = (): CniHandoverCondition | undefined => read("handover");
  const set = (next: CniHandoverCondition): void => {
    const current = condition();
    const isSame =
      current?.status === next.status && current.reason === next.reason && current.message === next.message;
    if (!isSame) meta.set("handover", JSON.stringify(next));
  };
  return {
    condition,
    set,
    done: () => read("handed-over"),
    forget() {
      meta.remove("handed-over");
      meta.remove("handover");
    },
    finish(done) {
      const { stack, keptAt, atMs } = done;
      meta.set("handed-over", JSON.stringify(done));
      const message = `k0s no longer applies the manifests of ${stack}; their files are kept in ${keptAt}`;
      set({ status: "True", reason: "HandedOver", message, atMs });
    },
  };
}

/** Writes the database records of a bootstrapped node. */
import { RENDER_VERSION } from "../../apply/render-version.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";

/** Records `text` as the document that the node runs. `overrides` replaces the default baseline fields. */
export function recordBaseline(
  state: Pick<NodeStateStore, "documents" | "baseline">,
  text: string,
  overrides: Partial<Omit<AppliedConfigBaseline, "document">> = {},
): void {
  const document = state.documents.add({
    text,
    atMs: overrides.atMs ?? 1,
    requester: { kind: "document" },
    origin: "apply",
  });
  state.baseline.set({
    document,
    hostname: "n1",
    machineId: "m",
    addresses: {},
    k0sVersion: "v1.36.3+k0s.2",
    inputHash: "x",
    renderVersion: RENDER_VERSION,
    secretFingerprints: {},
    rendered: {},
    atMs: 1,
    ...overrides,
  });
}

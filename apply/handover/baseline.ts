/**
 * Returns the baseline after a stack is handed over to GitOps: the same document, without the stack's rendered files.
 */
import type { Document } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { ensureFingerprintKey } from "../fingerprint-key.ts";
import { hashRenderInputs } from "../input-hash.ts";
import { manifestStackDirectory } from "./model.ts";

export function baselineAfterCniHandover(
  { baseline, document }: { readonly baseline: AppliedConfigBaseline; readonly document: Document },
  stack: string,
  { host, state }: { readonly host: Host; readonly state: Pick<NodeStateStore, "meta"> },
): AppliedConfigBaseline {
  const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
  const remaining = Object.entries(baseline.rendered).filter(
    ([path]) => !path.startsWith(`${manifestStackDirectory(stack)}/`),
  );
  const secrets = baseline.secretFingerprints;
  const hash = hashRenderInputs({ ...baseline, document, secrets, fingerprintKey, isHandedOver: true });
  return { ...baseline, rendered: Object.fromEntries(remaining), inputHash: hash };
}

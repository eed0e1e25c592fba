/**
 * Returns the baseline after a stack is handed over to GitOps: the same document, without the stack's rendered files.
 */
import type { Document } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Baseline } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import { nodeFingerprintKey } from "../fingerprint-key.ts";
import { inputHash } from "../input-hash.ts";
import { stackFolder } from "./model.ts";

export function baselineWithout(
  { baseline, document }: { readonly baseline: Baseline; readonly document: Document },
  stack: string,
  { host, state }: { readonly host: Host; readonly state: Pick<State, "meta"> },
): Baseline {
  const fingerprintKey = nodeFingerprintKey(state.meta, host.random);
  const remaining = Object.entries(baseline.rendered).filter(([path]) => !path.startsWith(`${stackFolder(stack)}/`));
  const secrets = baseline.secretFingerprints;
  const hash = inputHash({ ...baseline, document, secrets, fingerprintKey, isHandedOver: true });
  return { ...baseline, rendered: Object.fromEntries(remaining), inputHash: hash };
}

/** What the node runs once a stack is handed over: the same document, rendered without it. */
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
  const left = Object.entries(baseline.rendered).filter(([path]) => !path.startsWith(`${stackFolder(stack)}/`));
  const secrets = baseline.secretFingerprints;
  const hash = inputHash({ ...baseline, document, secrets, fingerprintKey, isHandedOver: true });
  return { ...baseline, rendered: Object.fromEntries(left), inputHash: hash };
}

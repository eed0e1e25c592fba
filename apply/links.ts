/** Checks changed `links` against the node's actual network. Returns a refusal, or undefined if they can be applied. */
import type { Document } from "../config/document.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import type { Host } from "../lib/core/ports.ts";
import { readNetwork } from "../provision/network/read.ts";
import { lintOverlayAllowedIps } from "../provision/first-boot/lint.ts";
import { predictNetworkState } from "../provision/network/predict.ts";
import { lintNetworkInterfaces, lintNodeAddressesKept } from "../provision/network/lint.ts";
import { isSameJson } from "../lib/core/canonical-json.ts";
import { type ApplyRefusal, applyRefusal } from "./service/model.ts";

export async function checkLinkChanges(
  host: Host,
  running: Document,
  proposal: Document,
  recorded: RecordedNodeIps,
): Promise<ApplyRefusal | undefined> {
  if (isSameJson(running.links ?? [], proposal.links ?? [])) return undefined;
  const read = await readNetwork(host);
  if (!read.ok) return applyRefusal(503, read.error.code, `nothing was changed: ${read.error.message}`);
  const network = read.value;
  const lint = (document: Document) => [
    ...lintNetworkInterfaces(document, network),
    ...lintOverlayAllowedIps(document, predictNetworkState(document, network), { responding: [] }),
  ];
  // Problems that the running document already has, such as a failed interface, do not block another change.
  const existingProblems = new Set(lint(running).map(({ message }) => message));
  const problems = [
    ...lint(proposal).filter(({ message }) => !existingProblems.has(message)),
    ...lintNodeAddressesKept({ running, proposal, recorded, network }),
  ];
  if (problems.length === 0) return undefined;
  const error = "these links are invalid for this node, so nothing was changed; see problems";
  return applyRefusal(400, "invalid-document", error, { problems });
}

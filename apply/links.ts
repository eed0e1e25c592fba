/** Checks changed `links` against the node's actual network. Returns a refusal, or undefined if they can be applied. */
import type { Document } from "../config/document.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import type { Host } from "../lib/core/ports.ts";
import { readNetwork } from "../provision/network/read.ts";
import { lintOverlay } from "../provision/first-boot/lint.ts";
import { foreseeNetwork } from "../provision/network/foresee.ts";
import { lintCards, lintKnownAddresses } from "../provision/network/lint.ts";
import { isSame } from "./canonical.ts";
import { type Refused, refused } from "./service/model.ts";

export async function refuseLinks(
  host: Host,
  running: Document,
  proposal: Document,
  recorded: RecordedAddresses,
): Promise<Refused | undefined> {
  if (isSame(running.links ?? [], proposal.links ?? [])) return undefined;
  const read = await readNetwork(host);
  if (!read.ok) return refused(503, read.error.code, `nothing was changed: ${read.error.message}`);
  const network = read.value;
  const lint = (document: Document) => [
    ...lintCards(document, network),
    ...lintOverlay(document, foreseeNetwork(document, network), { answering: [] }),
  ];
  // Problems that the running document already has, such as a failed interface, do not block another change.
  const existingProblems = new Set(lint(running).map(({ message }) => message));
  const problems = [
    ...lint(proposal).filter(({ message }) => !existingProblems.has(message)),
    ...lintKnownAddresses({ running, proposal, recorded, network }),
  ];
  if (problems.length === 0) return undefined;
  const error = "this node can't have these links, and nothing was changed; see problems";
  return refused(400, "invalid-document", error, { problems });
}

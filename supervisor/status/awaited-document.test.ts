import { afterEach, expect, test } from "bun:test";
import { serveApply } from "../../apply/service/serve.ts";
import { resumeApply } from "../../apply/waiting.ts";
import { gateService, removeServices } from "../../test/support/gate-service.ts";
import { nothing, statusOf } from "../../test/support/status-of.ts";
import type { Collectors } from "./status.ts";

afterEach(removeServices);

const PEER = '{publicKey: "QElQLbksojQsP5LaxdbefIXbXfVAeltJls458u+36Cc=", allowedIPs: [10.9.0.2/32]}';
const documentWith = (peers: string): string =>
  `role: single\nwireguard: [{name: wg0, address: 10.9.0.1/24, listenPort: 51820, generateKey: true, peers: [${peers}]}]\n`;

test("reports the overlay against the pending document while an apply awaits confirmation", async () => {
  const service = gateService(documentWith(""), undefined, { isInMemory: true });
  for (const program of ["wg", "ip", "systemctl"]) service.fake.programs.set(program, () => "");
  const dependencies = { ...service.dependencies, holdFor: () => new Promise<void>(() => {}) };
  const peerCounts: unknown[] = [];
  const overlay: Collectors["overlay"] = async (document) => {
    peerCounts.push(document?.wireguard[0]?.peers.length);
    return [];
  };
  const status = statusOf(service.state(), { host: service.fake, collectors: { ...nothing, overlay } });
  const request = { requester: { kind: "local" }, ownPatch: false, isDryRun: false, confirmWithinMs: 60_000 } as const;
  for (const [peers, word] of [
    [PEER, "confirm"],
    ["", "take-back"],
  ] as const) {
    const outcome = await serveApply(dependencies, { ...request, text: documentWith(peers) });
    if (outcome.kind === "refused") throw new Error(JSON.stringify(outcome.body));
    await status.node();
    await resumeApply(dependencies, outcome.answer.operation ?? "", {
      word,
      teller: { connection: 1, isOfNewCa: false },
    });
    await status.node();
  }
  expect(peerCounts).toEqual([1, 1, 0, 1]);
});

/**
 * Rotates the VRRP password under an unchanged document with a power loss at every call. The node must use either the
 * old or the new password everywhere.
 */
import { afterAll, expect, test } from "bun:test";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { fakeK0s } from "../support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../support/apply-test-node.ts";
import { applyAndConfirm } from "./apply-and-confirm.ts";
import { cacheParsedDocuments } from "./cached-documents.ts";

cacheParsedDocuments();

const [SOURCE, CONFIG] = ["/etc/corium/secrets/vrrp", "/etc/k0s/k0s.yaml"];
const text = `role: controller
node: { name: n1 }
cluster: { endpoint: 10.0.0.50 }
ha: { enabled: true, virtualIP: 10.0.0.50/24, authPassFrom: { file: ${SOURCE} } }
`;

afterAll(cleanUpApplyTestNodes);

function createService(): ApplyTestNode {
  const service = createApplyTestNode(text, fakeK0s({ slowness: 0 }), { isInMemory: true });
  const config = service.fake.text(CONFIG)?.replace("<secret:ha.authPassFrom>", "old-pass") ?? "";
  for (const root of ["", "/var/lib/corium"]) {
    service.fake.put(root + CONFIG, config, { mode: 0o600 });
    service.fake.put(root + SOURCE, "old-pass\n", { mode: 0o600 });
  }
  service.fake.sync();
  return service;
}

test.each(["before", "after"] as const)(
  "k0s.yaml, the secret file and the baseline agree after a power loss %s each call",
  async (fate) => {
    const seen = new Set<string>();
    for (let callNumber = 1, isCompleted = false; !isCompleted; callNumber += 1) {
      const service = createService();
      service.fake.dieAt(callNumber, fate);
      isCompleted = await applyAndConfirm(service, {
        text,
        isRollingStep: true,
        rotate: { "ha.authPass": "new-pass" },
      });
      service.fake.boot();
      expect(await recoverInterruptedApplies(service.reopen("the-next-boot"))).toMatchObject({ ok: true });
      const recorded = service.state().baseline.get()?.document.id === 1 ? "old-pass" : "new-pass";
      const found = [CONFIG, SOURCE].map((path) => /\w+-pass/.exec(service.fake.text(path) ?? "")?.[0]);
      expect([callNumber, ...found]).toEqual([callNumber, recorded, recorded]);
      seen.add(recorded);
      service.state().close();
    }
    expect([...seen]).toEqual(["old-pass", "new-pass"]);
  },
  120_000,
);

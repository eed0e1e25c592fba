/** A new VRRP password comes with the document as it was. Power goes at every call: the node is all old or all new. */
import { afterAll, expect, test } from "bun:test";
import { recoverApplies } from "../../apply/recover.ts";
import { fakeK0s } from "../support/fake-k0s.ts";
import { type GateService, gateService, removeServices } from "../support/gate-service.ts";
import { applyAndConfirm } from "./apply-and-confirm.ts";

const [SOURCE, CONFIG] = ["/etc/corium/secrets/vrrp", "/etc/k0s/k0s.yaml"];
const text = `role: controller
node: { name: n1 }
cluster: { endpoint: 10.0.0.50 }
ha: { enabled: true, virtualIP: 10.0.0.50/24, authPassFrom: { file: ${SOURCE} } }
`;

afterAll(removeServices);

function open(): GateService {
  const one = gateService(text, fakeK0s({ slowness: 0 }), { isInMemory: true });
  const config = one.fake.text(CONFIG)?.replace("<secret:ha.authPassFrom>", "old-pass") ?? "";
  for (const root of ["", "/var/lib/corium"]) {
    one.fake.put(root + CONFIG, config, { mode: 0o600 });
    one.fake.put(root + SOURCE, "old-pass\n", { mode: 0o600 });
  }
  one.fake.sync();
  return one;
}

test.each(["before", "after"] as const)(
  "dead %s each call: k0s.yaml, the secret's file and the record agree",
  async (fate) => {
    const seen = new Set<string>();
    for (let at = 1, isThrough = false; !isThrough; at += 1) {
      const one = open();
      one.fake.dieAt(at, fate);
      isThrough = await applyAndConfirm(one, { text, isInTurn: true, rotate: { "ha.authPass": "new-pass" } });
      one.fake.boot();
      expect(await recoverApplies(one.reopen("the-next-boot"))).toMatchObject({ ok: true });
      const recorded = one.state().baseline.get()?.document.id === 1 ? "old-pass" : "new-pass";
      const found = [CONFIG, SOURCE].map((path) => /\w+-pass/.exec(one.fake.text(path) ?? "")?.[0]);
      expect([at, ...found]).toEqual([at, recorded, recorded]);
      seen.add(recorded);
      one.state().close();
    }
    expect([...seen]).toEqual(["old-pass", "new-pass"]);
  },
  120_000,
);

/** A lone controller moves. Power goes at every call: files, record and etcd have the old address, or all have the new one. */
import { afterAll, expect, test } from "bun:test";
import { recoverApplies } from "../../apply/recover.ts";
import { moveWatcher } from "../../supervisor/watches/move-watch.ts";
import { fakeK0s } from "../support/fake-k0s.ts";
import { gateService, removeServices } from "../support/gate-service.ts";
import { linksAt, makeMovable, NEW, OLD } from "../support/moving-node.ts";
import { applyAndConfirm } from "./apply-and-confirm.ts";

const textAt = (address: string): string => `role: controller+worker\nnode: { name: n1 }\n${linksAt(address)}\n`;

afterAll(removeServices);

test.each(["before", "after"] as const)(
  "dead %s each call: it has one address in all places",
  async (fate) => {
    const seen = new Set<string | undefined>();
    for (let at = 1, isThrough = false; !isThrough; at += 1) {
      const k0s = fakeK0s({ slowness: 0 });
      const one = gateService(textAt(OLD), k0s, { isInMemory: true });
      const { fake } = one;
      const { etcd, network } = makeMovable(fake, k0s, one.state(), OLD);
      fake.dieAt(at, fate);
      isThrough = await applyAndConfirm(one, { text: textAt(NEW), move: {} });
      fake.boot();
      expect(await recoverApplies(one.reopen("the-next-boot"))).toMatchObject({ ok: true });
      network.boot();
      const state = one.state();
      await moveWatcher({ host: fake, state, say: () => {} }).round();
      const recorded = state.baseline.get()?.addresses.nodeIp;
      const texts = [
        ...fake.paths("/etc").map((path) => fake.text(path)),
        etcd.peerUrl,
        ...network.addressesOf("eno1"),
      ];
      const found = new Set(texts.join().match(/192\.0\.2\.1\d/g));
      expect([at, ...found, state.meta.get("peer-address-due")]).toEqual([at, recorded, undefined]);
      seen.add(recorded);
      state.close();
    }
    expect([...seen]).toEqual([OLD, NEW]);
  },
  180_000,
);

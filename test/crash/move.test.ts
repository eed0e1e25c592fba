/** A lone controller moves. Power goes at every call: files, record and etcd have the old address, or all have the new one. */
import { afterAll, expect, test } from "bun:test";
import { recoverApplies } from "../../apply/recover.ts";
import { serveApply } from "../../apply/service/serve.ts";
import { resumeApply } from "../../apply/waiting.ts";
import { moveWatcher } from "../../supervisor/watches/move-watch.ts";
import { MachineDied } from "../support/fake-host.ts";
import { fakeK0s } from "../support/fake-k0s.ts";
import { type GateService, gateService, removeServices } from "../support/gate-service.ts";
import { linksAt, makeMovable, NEW, OLD } from "../support/moving-node.ts";

const textAt = (address: string): string => `role: controller+worker\nnode: { name: n1 }\n${linksAt(address)}\n`;

afterAll(removeServices);

/** False where the machine died. */
async function move(one: GateService): Promise<boolean> {
  const dependencies = { ...one.dependencies, holdFor: () => new Promise<void>(() => undefined) };
  const request = { text: textAt(NEW), requester: { kind: "local" }, ownPatch: false, isDryRun: false } as const;
  try {
    await serveApply(dependencies, { ...request, move: {}, confirmWithinMs: 60_000 });
    const told = { word: "confirm", teller: { connection: 2, isOfNewCa: false } } as const;
    await resumeApply(dependencies, one.state().operations.running()?.id ?? "", told);
    return true;
  } catch (thrown) {
    if (!(thrown instanceof MachineDied)) throw thrown;
    return false;
  }
}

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
      isThrough = await move(one);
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

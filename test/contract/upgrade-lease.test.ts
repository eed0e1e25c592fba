// budget: 240 s
/** Tests the upgrade Lease and the liveness checks among three simulated controllers. */
import { afterEach, expect } from "bun:test";
import { releaseUpgradeLease, acquireUpgradeLease } from "../../k0s/cluster/lease.ts";
import { checkOtherControllersAlive } from "../../k0s/cluster/spare.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { createControllerHost, createControllerPool } from "./controllers.ts";

const controllers = createControllerPool(31);
afterEach(() => controllers.dispose());

testNeeding(
  ["the stand-in"],
  "the Lease survives the loss of the controller it was acquired through, and the others keep quorum",
  async () => {
    const [a, b, c] = [await controllers.open(1), await controllers.open(2), await controllers.open(3)];
    const first = await a.start();
    const token = await a.token();
    await b.start(token);
    await until("two members", async () => (await a.members()).length === 2);
    await c.start(token);
    await until("three members", async () => (await c.members()).join() === "c1,c2,c3");
    await until("the Lease", async () => (await acquireUpgradeLease(createControllerHost(a), "ann", 600)).ok);
    await until("its renewal", async () => (await acquireUpgradeLease(createControllerHost(c), "ann", 600)).ok);
    await until("the others have it", async () => (await checkOtherControllersAlive(createControllerHost(b), "c1")).ok);

    await first.stop();
    await until("another leader", async () => (await b.kubectl("get", "--raw", "/readyz")).exitCode === 0);
    await until(
      "the others are at work",
      async () => (await checkOtherControllersAlive(createControllerHost(b), "c1")).ok,
    );
    expect(await acquireUpgradeLease(createControllerHost(b), "bob", 600)).toMatchObject({
      error: { code: "lease-held" },
    });
    expect(await releaseUpgradeLease(createControllerHost(c), "ann")).toMatchObject({ ok: true });
    expect(await acquireUpgradeLease(createControllerHost(b), "bob", 600)).toMatchObject({ value: { holder: "bob" } });
  },
  200_000,
);

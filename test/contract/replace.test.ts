// budget: 300 s
/** Tests replacing one of three simulated controllers, which is permanently lost, with a fourth. */
import { afterEach, expect } from "bun:test";
import { planLostNodeRemoval, removeLostNode } from "../../k0s/cluster/remove.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { createControllerHost, createControllerPool } from "./controllers.ts";

const controllers = createControllerPool(47);
afterEach(() => controllers.dispose(), 60_000);

testNeeding(
  ["the stand-in"],
  "a dead controller is removed, a live one is refused, and a replacement joins",
  async () => {
    const [a, b, c] = [await controllers.open(1), await controllers.open(2), await controllers.open(3)];
    await a.start();
    const token = await a.token();
    await b.start(token);
    await until("two members", async () => (await a.members()).length === 2);
    const third = await c.start(token);
    await until("three members", async () => (await c.members()).join() === "c1,c2,c3");
    await third.stop();
    await until("a leader", async () => (await a.kubectl("get", "--raw", "/readyz")).exitCode === 0);

    const host = createControllerHost(a);
    const [alive, gone] = await Promise.all([
      planLostNodeRemoval(host, "c2", true),
      planLostNodeRemoval(host, "c3", true),
    ]);
    expect(alive).toMatchObject({ error: { code: "alive" } });
    if (!gone.ok) throw new Error(gone.error.message);
    expect(await removeLostNode(host, gone.value)).toMatchObject({ ok: true });
    await until("it has left", async () => (await b.members()).join() === "c1,c2");
    await (await controllers.open(4)).start(token);
    await until("three again", async () => (await a.members()).join() === "c1,c2,c4");
  },
  280_000,
);

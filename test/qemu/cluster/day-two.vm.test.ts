// budget: 3600 s
/** A whole cluster in service: its kubeconfig, a drain, the hand-over of its CNI, and a controller that leaves. */
import { describe, expect, test } from "bun:test";
import { etcdMembers, holderOnWire, LONG_MS, member, members, operator, testFounding, VIP, wire } from "./fleet.ts";
import { testClusterHandover } from "./handover.ts";
import { testClusterVerbs } from "./verbs.ts";

describe("a cluster", testFounding);
describe("what is done with the whole of it", testClusterVerbs);
describe("its CNI", testClusterHandover);

describe("a cluster that one leaves", () => {
  test(
    "a controller is reset: it leaves etcd and comes back held and unclaimed; the rest keeps its address",
    async () => {
      await operator.must(["reset", "n13", "--yes", "--confirm", "n13"], 900_000);
      await member(13)
        .vm()
        .console.expect(/reboot: Restarting system/, 900_000);
      await member(13)
        .vm()
        .console.expect(/waiting: a claim together with a document: this node was reset/, LONG_MS);
      expect(await etcdMembers(11)).toEqual({
        n11: "https://192.168.77.11:2380",
        n12: "https://192.168.77.12:2380",
      });
      await member(13).ready();
      expect(await member(13).vm().shell.must("ls -A /etc/k0s; ls -A /var/lib/k0s; hostname")).toBe("corium");
      const stop = wire.ask(VIP, "192.168.77.250", 200);
      const answering = await holderOnWire().finally(stop);
      const holder = members.find(({ mac }) => mac === answering);
      expect(["n11", "n12"]).toContain(holder?.name ?? "");
      for (const name of ["n11", "n12", "n14"]) expect((await operator.status(name))?.phase).toBe("in-service");
    },
    LONG_MS,
  );
});

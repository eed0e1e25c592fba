// budget: 3600 s
/** A whole cluster in service: its kubeconfig, a drain, the hand-over of its CNI, and a controller that leaves. */
import { describe, expect, test } from "bun:test";
import type { Member } from "../harness/cluster.ts";
import {
  CONTROLLERS,
  etcdMembers,
  eventually,
  holderOnWire,
  LONG_MS,
  member,
  members,
  operator,
  roles,
  testFounding,
  VIP,
  wire,
} from "./fleet.ts";
import { testClusterHandover } from "./handover.ts";
import { testClusterVerbs } from "./verbs.ts";

/** What is the same on every controller: without this node's own addresses. */
async function clusterWide(from: Member): Promise<string> {
  const text = await from.vm().shell.must("cat /etc/k0s/k0s.yaml");
  const { address } = from;
  const peers = CONTROLLERS.map((number) => `192.168.77.${number}`);
  return text
    .split("\n")
    .filter((line) => !/^ +(address|peerAddress|unicastSourceIP): /.test(line) || !line.includes(address))
    .filter((line) => !peers.some((peer) => line.trim() === `- "${peer}"`))
    .join("\n");
}

describe("a cluster", () => {
  testFounding();

  test(
    "what is cluster-wide in k0s.yaml is the same to the byte on every controller; status is right on each",
    async () => {
      const texts = await Promise.all(CONTROLLERS.map((number) => clusterWide(member(number))));
      expect(new Set(texts).size).toBe(1);
      expect(texts[0]).toContain(`- "${VIP}"`);
      for (const [number, role] of roles) {
        const node = await eventually(`the end of n${number}'s first start`, async () => {
          const found = await operator.waitInService(`n${number}`, LONG_MS);
          return found.kubernetes?.nodeStarting === true ? undefined : found;
        });
        expect(node).toMatchObject({
          phase: "in-service",
          role,
          cluster: "fleet",
          endpoint: VIP,
          health: { verdict: "healthy" },
        });
        expect(node?.config.state).toBe("in-sync");
      }
    },
    LONG_MS,
  );
});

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

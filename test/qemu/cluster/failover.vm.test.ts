// budget: 3600 s
/** A cluster holds one address together, keeps it when its holder goes, and lets nobody in under a member's name. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { addressesOf, type Member, prepareMember } from "../harness/cluster.ts";
import type { Claim } from "../harness/wire.ts";
import {
  answers,
  authority,
  CONTROLLERS,
  directory,
  document,
  etcdMembers,
  eventually,
  holderOnWire,
  image,
  joining,
  LONG_MS,
  member,
  members,
  nextClaim,
  operator,
  roles,
  site,
  testFounding,
  VIP,
  wire,
} from "./fleet.ts";

const FAILOVERS = 20;
/** How many of the last failovers are by a power cut. */
const KILLS = 2;
/** Several intervals of VRRP. */
const SETTLE_MS = 6000;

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

/** A node says that it is in service as soon as its API is up; k0s answers once etcd has taken it back. */
async function switchOnAgain(controller: Member): Promise<void> {
  await controller.start();
  const { shell } = controller.vm();
  await shell.waitReady(LONG_MS);
  await operator.waitInService(controller.name, LONG_MS);
  await shell.must("until k0s kubectl get --raw /readyz; do sleep 2; done", LONG_MS);
}

/** Who held it, one after the other. */
function changesOf(claims: readonly Claim[]): readonly string[] {
  const macs = claims.filter(({ address }) => address === VIP).map(({ mac }) => mac);
  return macs.filter((mac, at) => mac !== macs[at - 1]);
}

/** From the first answer of a second holder to the last one of whoever gave up: 0 with one holder. Milliseconds. */
function overlapOf(claims: readonly Claim[]): number {
  const macs = new Map<string, { firstMs: number; lastMs: number }>();
  for (const { address, mac, atMs } of claims) {
    if (address !== VIP) continue;
    const known = macs.get(mac);
    macs.set(mac, { firstMs: known?.firstMs ?? atMs, lastMs: atMs });
  }
  if (macs.size < 2) return 0;
  const spans = [...macs.values()];
  const begin = Math.max(...spans.map(({ firstMs }) => firstMs));
  const end = Math.min(...spans.map(({ lastMs }) => lastMs));
  return Math.max(0, end - begin);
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

  test(
    "the virtual address is on exactly one node, which says so, and answers for it on the wire",
    async () => {
      const holders = [];
      for (const each of members) if ((await addressesOf(each)).includes(VIP)) holders.push(each);
      expect(holders.map(({ name }) => name)).toHaveLength(1);
      const said = [];
      for (const number of CONTROLLERS) {
        const node = await operator.status(`n${number}`);
        if (node?.ha?.holder === true) said.push(`n${number}`);
      }
      expect(said).toEqual(holders.map(({ name }) => name));
      wire.clear();
      const stop = wire.ask(VIP, "192.168.77.250", 200);
      await Bun.sleep(5000);
      stop();
      expect(new Set(wire.claims.filter(({ address }) => address === VIP).map(({ mac }) => mac))).toEqual(
        new Set(holders.map(({ mac }) => mac)),
      );
      // Unicast, and only between the three.
      expect(wire.adverts.length).toBeGreaterThan(0);
      expect(wire.adverts.filter(({ target }) => !target.startsWith("192.168.77."))).toEqual([]);
    },
    LONG_MS,
  );

  test(
    "links of the holder are cut, and two holders switched off: another takes the address, and it does not flap",
    async () => {
      const stop = wire.ask(VIP, "192.168.77.250", 100);
      const lines: string[] = [];
      try {
        for (let turn = 1; turn <= FAILOVERS; turn += 1) {
          const isKill = turn > FAILOVERS - KILLS;
          const before = await holderOnWire();
          const from = members.find(({ mac }) => mac === before);
          if (from === undefined) throw new Error(`${before} holds the address and is no member`);
          wire.clear();
          const cutMs = performance.now();
          await (isKill ? from.kill() : from.vm().setLink(false, "nic1"));
          const taken = await nextClaim(({ mac }) => mac !== before);
          await Bun.sleep(SETTLE_MS);
          // All have one priority, so that two may stand at once, until the one with the higher address is left.
          const claims = answers().filter(({ mac }) => mac !== before);
          const last = changesOf(claims.filter(({ atMs }) => atMs > performance.now() - SETTLE_MS / 2));
          expect([turn, last.length]).toEqual([turn, 1]);
          const electedMs = overlapOf(claims);
          wire.clear();
          const healedMs = performance.now();
          await (isKill ? switchOnAgain(from) : from.vm().setLink(true, "nic1"));
          await Bun.sleep(SETTLE_MS);
          const after = changesOf(wire.claims.filter(({ atMs }) => atMs > performance.now() - SETTLE_MS / 2));
          expect([turn, after.length]).toEqual([turn, 1]);
          const doubleMs = overlapOf(wire.claims);
          lines.push(
            `failover ${turn}: ${isKill ? "killed" : "link cut"} ${from.name}, taken after ${Math.round(taken.atMs - cutMs)} ms, two at once for ${Math.round(electedMs)} ms; two holders for ${Math.round(doubleMs)} ms after healing`,
          );
          process.stdout.write(`${lines.at(-1)} (${Math.round(performance.now() - healedMs)} ms)\n`);
        }
      } finally {
        stop();
        await Promise.all(members.map((each) => each.vm().setLink(true, "nic1")));
      }
      const all = lines.map((line) => Number(/taken after (\d+)/.exec(line)?.[1])).toSorted((a, b) => a - b);
      process.stdout.write(
        `failover: median ${all[Math.floor(all.length / 2)]} ms, worst ${all.at(-1)} ms of ${all.length}\n`,
      );
      expect(all).toHaveLength(FAILOVERS);
    },
    2 * LONG_MS,
  );

  test(
    "a founder that is installed again with the same document is refused before any change: its cluster lives",
    async () => {
      await member(11).kill();
      const again = await prepareMember(image, directory, {
        name: "again",
        number: 11,
        site,
        document: member(11).document,
      });
      try {
        await again.start();
        await again.ready();
        await operator.enroll(again.vm(), "again", LONG_MS, again.document);
        await again.vm().console.expect(/this cluster exists already: /, 600_000);
        expect(await again.vm().shell.must("ls -A /etc/k0s; ls -A /var/lib/k0s; hostname")).toBe("corium");
      } finally {
        await again.stop();
      }
      await switchOnAgain(member(11));
    },
    LONG_MS,
  );
});

const TAKEN = [
  { name: "n14", number: 15, role: "worker", says: /the cluster has a node 'n14' already: machine \w{32}/ },
  { name: "n13", number: 16, role: "controller", says: /etcd has a member 'n13' at 192\.168\.77\.13 already/ },
] as const;

describe("a machine that joins under a name that another one has", () => {
  test(
    "as a worker and as a controller: each is told who has it, before anything is changed",
    async () => {
      const twins: Member[] = [];
      try {
        await Promise.all(
          TAKEN.map(async ({ name, number, role, says }) => {
            const token = await operator.must(["join-token", "n11", "--role", role, "--expiry", "1h"], 180_000);
            await Bun.write(join(directory, "tokens", `twin${number}`), token);
            const text = document(role, number, joining(`twin${number}`)).replace(`name: n${number}`, `name: ${name}`);
            const twin = await prepareMember(image, directory, { name: `twin${number}`, number, site, document: text });
            twins.push(twin);
            await twin.start();
            await twin.ready();
            const { shell, console } = twin.vm();
            await shell.must(`mkdir -p /etc/corium; cat >/etc/corium/site-ca.pem <<'END'\n${authority.cert}END\n`);
            await operator.enroll(twin.vm(), twin.name, LONG_MS, text);
            await console.expect(says, LONG_MS);
            expect(await shell.must("ls -A /etc/k0s; ls -A /var/lib/k0s; hostname")).toBe("corium");
          }),
        );
      } finally {
        await Promise.all(twins.map((twin) => twin.stop()));
      }
      expect(Object.keys(await etcdMembers(11)).toSorted()).toEqual(["n11", "n12", "n13"]);
    },
    LONG_MS,
  );
});

// budget: 3600 s
/** An add-on for a whole cluster: applied to all controllers or to none, and kept whoever of them leads. */
import { describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseLeader } from "../../../k0s/cluster/parse.ts";
import {
  CONTROLLERS,
  eventually,
  KUBE_LEASES,
  LONG_MS,
  member,
  on,
  operator,
  POLL_MS,
  SLOW_MS,
  testFounding,
} from "./fleet.ts";

const CHARTS = `k0s kubectl get charts -n kube-system -o 'jsonpath={.items[*].metadata.uid}'`;

describe("a cluster", () => testFounding());

describe("its add-ons", () => {
  const [first = 0, second = 0, third = 0] = CONTROLLERS;
  const names = CONTROLLERS.map((number) => `n${number}`);
  const file = (name: string): string => join(operator.directory, name);
  const configs = (): Promise<readonly string[]> =>
    Promise.all(CONTROLLERS.map((number) => on(number, "sha256sum /etc/k0s/k0s.yaml /etc/corium/config.yaml")));
  const leader = (asked: number): Promise<string> =>
    eventually("a leader", async () => parseLeader(await on(asked, KUBE_LEASES)));

  const withAddon = (): string =>
    `${member(first).document}addons:\n  - { name: web, chart: "oci://registry.example.net/web", namespace: web }\n`;

  test(
    "an add-on on one controller alone is refused with the way named; who can't be asked stops it before any is changed",
    async () => {
      writeFileSync(file("site.yaml"), withAddon());
      const before = await configs();
      const alone = await operator.cctl(["apply", `n${first}`, "--file", "site.yaml", "--yes"], SLOW_MS);
      expect([alone.exitCode, alone.stderr]).toEqual([1, expect.stringContaining("cctl apply N1 N2 N3 --file FILE")]);
      const two = await operator.cctl(["apply", `n${first}`, `n${second}`, "--file", "site.yaml", "--yes"], SLOW_MS);
      expect([two.exitCode, two.stderr]).toEqual([
        1,
        expect.stringContaining(`n${third} of this cluster's controllers is not named`),
      ]);
      await on(third, "systemctl stop corium-apid");
      const silent = await operator.cctl(["apply", ...names, "--file", "site.yaml", "--yes"], SLOW_MS);
      expect([silent.exitCode, silent.stderr]).toEqual([3, expect.stringContaining("nothing was changed on any node")]);
      await on(third, "systemctl start corium-apid");
      expect(await configs()).toEqual(before);
    },
    LONG_MS,
  );

  test(
    "on all of them it is applied, the leader last, and stays after each controller in turn has led",
    async () => {
      const led = await leader(first);
      await eventually("the third node's API", () => operator.status(`n${third}`));
      const ran = await operator.cctl(["apply", ...names, "--file", "site.yaml", "--yes"], LONG_MS);
      expect([ran.exitCode, ran.stderr]).toEqual([0, expect.any(String)]);
      expect(ran.stdout).toContain(`${led} (leads)\n`);
      const digests = await Promise.all(
        names.map(async (name) => (await eventually(name, () => operator.status(name))).config.clusterDigest),
      );
      expect([new Set(digests).size, digests[0]?.length]).toEqual([1, 64]);
      const uid = await eventually("the release", async () => (await on(first, CHARTS)).trim() || undefined);
      const same = await operator.cctl(["apply", ...names, "--file", "site.yaml", "--yes"], SLOW_MS);
      expect(same.stdout).toContain("unchanged, nothing to do");

      const leaders = new Set<string>();
      const stays = async (asked: number): Promise<string> => {
        const now = await leader(asked);
        leaders.add(now);
        await Bun.sleep(5 * POLL_MS);
        expect((await eventually("the charts", () => on(asked, CHARTS))).trim()).toBe(uid);
        return now;
      };
      const stop = (number: number): Promise<string> => on(number, "systemctl stop k0scontroller");
      const start = (number: number): Promise<string> => on(number, "systemctl start k0scontroller");
      const numberOf = (name: string): number => Number(name.slice(1));
      const one = numberOf(await stays(first));
      const others = CONTROLLERS.filter((number) => number !== one);
      await stop(one);
      const two = numberOf(
        await eventually("another leader", async () => {
          const now = parseLeader(await on(others[0] ?? 0, KUBE_LEASES));
          return now === undefined || now === `n${one}` ? undefined : now;
        }),
      );
      await stays(two);
      // Who was away when the second one wrote can't lead: it is the third one's turn.
      const last = others.find((number) => number !== two) ?? 0;
      await stop(two);
      await start(one);
      await eventually("the third leader", async () =>
        parseLeader(await on(last, KUBE_LEASES)) === `n${last}` ? last : undefined,
      );
      await stays(last);
      await start(two);
      for (const number of CONTROLLERS)
        await eventually(`n${number}'s API`, () => on(number, "k0s kubectl get nodes -o name"));
      expect([...leaders].toSorted()).toEqual(names.toSorted());
    },
    2 * LONG_MS,
  );
});

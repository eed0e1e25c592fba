// budget: 10800 s
/**
 * Three controllers hold one address together, and keep it and their objects when the third joins, when one goes,
 * when they get another password, when they are upgraded, and when all are lost.
 */
import { describe, expect, test } from "bun:test";
import { addressesOf } from "../harness/cluster.ts";
import { holdersGo } from "./failover.ts";
import { CONTROLLERS, LONG_MS, members, operator, testFounding, VIP, wire } from "./fleet.ts";
import { passwordRotates, thirdOneJoins } from "./grow.ts";
import { backUp, formerOnesStandDown, joinAnew, restoreOntoSpare } from "./restore.ts";
import { allAreUpgraded, firstOneFails } from "./upgrade.ts";

/** Each is a row of tests. */
const OUTAGES: readonly Readonly<Record<string, () => Promise<void>>>[] = [
  { "the VRRP password is rotated while a client uses the address": passwordRotates },
  {
    "links of the holder are cut, and two holders switched off: another takes the address, and it does not flap":
      holdersGo,
  },
  { "an upgrade fails on the first of them: the others stay on the old release, and run": firstOneFails },
  { "one command upgrades them, and the address is served while each restarts": allAreUpgraded },
  {
    "all are lost: a machine with another address goes on from the backup": restoreOntoSpare,
    "two former ones are switched on together, and form no second cluster": formerOnesStandDown,
    "they are reset, and join anew": joinAnew,
  },
];

describe("a cluster", () => {
  testFounding({ hasWorker: false, controllers: [11, 12] });
  test("a third controller joins while its power is cut", thirdOneJoins, 2 * LONG_MS);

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

  // Before any upgrade: the spare machine would refuse the backup of a newer release.
  test("cctl makes a backup of it", backUp, LONG_MS);

  for (const [name, carryOut] of OUTAGES.flatMap((each) => Object.entries(each))) test(name, carryOut, 2 * LONG_MS);
});

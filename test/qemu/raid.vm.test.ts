// budget: 5400 s
/**
 * Tests arrays of every level across boots: a cold start with missing disks and changed device names, and adoption with
 * their data by a second installation. array-life.vm.test.ts tests changes while the node is in service.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { TEST_ARRAY_NAMES, createRaidTestMachine, isArrayFullyHealthy } from "./harness/arrays.ts";
import { getTestImage } from "./harness/image.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";

const operator = await createTestCctlUser();
const machine = await createRaidTestMachine(await getTestImage(), operator);
afterAll(async () => {
  await machine.dispose();
  operator.dispose();
});
const { document, data } = machine;
const LIMIT_MS = 2_400_000;
const NAMES = "lsblk -dno NAME,SERIAL | sort -k 2";

describe("arrays across boots", () => {
  test(
    "each starts and is reported as degraded, with disks missing and all device names changed",
    async () => {
      const first = await machine.start("raid-first", data);
      await machine.enter(document);
      await machine.write();
      const names = await first.shell.must(NAMES);
      await machine.switchOff();

      const missing = ["mirror-b", "mirror-spare", "parity-c", "double-b", "tens-c"];
      const remaining = data.filter(({ serial }) => !missing.includes(serial)).toReversed();
      const vm = await machine.start("raid-cold", remaining);
      expect(await vm.shell.must(NAMES)).not.toBe(names);
      await vm.console.expect(/array: double raid6 degraded 3\/4/, 600_000);
      const memberCounts = { mirror: [1, 2], parity: [2, 3], double: [3, 4], tens: [3, 4] } as const;
      for (const [name, [active, expected]] of Object.entries(memberCounts)) {
        expect(await machine.waitArray(name, ({ state }) => state === "degraded")).toMatchObject({ active, expected });
        const message = `array ${name} is degraded: ${active} of ${expected} members, missing serial`;
        await machine.waitEvent("array-degraded", new RegExp(message));
      }
      await machine.waitArray("stripe", isArrayFullyHealthy);
      // The filesystems are checked and mounted only after their arrays have started.
      for (const name of TEST_ARRAY_NAMES)
        await vm.shell.must(`until mountpoint -q /srv/${name}; do sleep 2; done`, 600_000);
      await machine.expectContent();
      const log = await vm.shell.must("journalctl --boot --unit corium-arrays --output cat");
      expect(log).toContain("array double is DEGRADED: started with 3 of 4 members");
      expect(log).toContain("array mirror is DEGRADED: started with 1 of 3 members");
    },
    2 * LIMIT_MS,
  );

  test(
    "a second installation adopts them with their data, although the document says wipe: true",
    async () => {
      await machine.switchOff();
      await machine.start("raid-again", data, "second");
      // The disks that were missing before are re-added automatically.
      await machine.enter(document);
      await machine.expectContent();
      const isComplete = ({ members = [] }: { readonly members?: readonly { readonly state: string }[] }): boolean =>
        members.every(({ state }) => state === "active" || state === "spare");
      for (const name of TEST_ARRAY_NAMES)
        await machine.waitArray(name, (each) => isArrayFullyHealthy(each) && isComplete(each));
      await machine.expectContent();
    },
    LIMIT_MS,
  );
});

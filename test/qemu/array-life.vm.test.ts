// budget: 3600 s
/**
 * Tests creating, degrading and repairing arrays of every level while the node is in service. One VM is used; each test
 * continues from the previous one. Cold starts are tested in raid.vm.test.ts.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  createRaidTestMachine,
  isArrayFullyHealthy,
  findArrayMemberState,
  TEST_ARRAY_NAMES,
} from "./harness/arrays.ts";
import { getTestImage } from "./harness/image.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { countFlushesWithData } from "./harness/commit-order.ts";

const operator = await createTestCctlUser();
const machine = await createRaidTestMachine(await getTestImage(), operator);
afterAll(async () => {
  await machine.dispose();
  operator.dispose();
});
const { document, fresh, data } = machine;
const LIMIT_MS = 2_400_000;

describe("arrays", () => {
  test(
    "creates levels 0, 1, 5, 6 and 10 from disks with 512-byte and 4096-byte sectors",
    async () => {
      const { shell } = await machine.start("raid", [...data, fresh]);
      await machine.enter(document);
      const arrays = (await operator.status(machine.node))?.storage.arrays ?? [];
      expect(arrays.map(({ name, level, expected }) => `${name} ${level} ${expected}`).toSorted()).toEqual([
        "double raid6 4",
        "mirror raid1 2",
        "parity raid5 3",
        "stripe raid0 2",
        "tens raid10 4",
      ]);
      expect(arrays.find(({ name }) => name === "mirror")?.members).toMatchObject([
        { serial: "mirror-a", role: 0, state: "active" },
        { serial: "mirror-b", role: 1, state: "active" },
        { serial: "mirror-spare", state: "spare" },
      ]);
      const details = await shell.must(`for array in /dev/md/*; do mdadm --detail $array; done`, 120_000);
      expect(details.match(/Version : 1\.2/g)).toHaveLength(5);
      expect(details.match(/Name : any:/g)).toHaveLength(5);
      expect(details.match(/Intent Bitmap : Internal/g)).toHaveLength(4);
      for (const name of TEST_ARRAY_NAMES)
        expect(await countFlushesWithData((script) => shell.must(script, 120_000), `/srv/${name}`)).toBe(0);
      await machine.write();
    },
    LIMIT_MS,
  );

  test(
    "the spare replaces a disk unplugged from an idle mirror, and the returned disk becomes the spare",
    async () => {
      // Slows the rebuild down so that it can be observed.
      const limit = "/proc/sys/dev/raid/speed_limit_max";
      const originalLimit = await machine.vm.shell.must(`cat ${limit}; echo 1000 >${limit}`);
      await machine.vm.pull("mirror-b");
      await machine.waitEvent("array-member-lost", /array mirror: member serial mirror-b \(\S+\)/);
      await machine.waitEvent("array-degraded", /array mirror is degraded: 1 of 2/);
      await machine.waitEvent("array-spare-used", /array mirror: spare serial mirror-spare/);
      await machine.waitEvent("array-rebuilding", /array mirror is being rebuilt: \d+ %/);
      await machine.vm.shell.must(`echo ${originalLimit} >${limit}`);
      await machine.waitEvent("array-recovered", /array mirror has recovered/);
      const withoutMember = await machine.waitArray("mirror", isArrayFullyHealthy);
      expect([
        findArrayMemberState(withoutMember, "mirror-spare"),
        findArrayMemberState(withoutMember, "mirror-b"),
      ]).toEqual(["active", "missing"]);
      await machine.vm.plug("mirror-b");
      await machine.waitArray(
        "mirror",
        (each) => isArrayFullyHealthy(each) && findArrayMemberState(each, "mirror-b") === "spare",
      );
      await machine.waitEvent("array-member-added", /array mirror: serial mirror-b/);
    },
    LIMIT_MS,
  );

  test(
    "an array without a spare runs degraded, reports it, and re-adds the returned disk",
    async () => {
      await machine.vm.pull("parity-b");
      const degraded = await machine.waitArray("parity", ({ state }) => state === "degraded");
      expect(degraded).toMatchObject({ active: 2, expected: 3 });
      expect(await operator.must(["status", machine.node])).toMatch(/array parity: degraded, 2 of 3 members/);
      const metrics = await operator.metrics(machine.vm);
      expect(metrics).toContain('corium_array_state{array="parity",level="raid5",state="degraded"} 1');
      expect(metrics).toContain('corium_array_members_active{array="parity"} 2');
      await machine.vm.shell.must("head -c 4000000 /dev/urandom >/srv/parity/more; sync", 120_000);
      await machine.vm.console.expect(/array: parity raid5 degraded 2\/3/, 600_000);
      await machine.vm.plug("parity-b");
      await machine.waitArray(
        "parity",
        (each) => isArrayFullyHealthy(each) && findArrayMemberState(each, "parity-b") === "active",
      );
      await machine.waitEvent("array-recovered", /array parity has recovered/);
      await machine.expectContent();
      expect((await machine.events()).filter(({ kind }) => kind === "array-failed")).toEqual([]);
    },
    LIMIT_MS,
  );

  test(
    "replaces a working disk without losing redundancy, and the document stays in sync",
    async () => {
      const replace = (next: string, ...more: readonly string[]): readonly string[] => {
        return ["disk", "replace", machine.node, "parity", "--old", "parity-c", "--new", next, "--yes", ...more];
      };
      const wrong = await operator.cctl(replace("mirror-a", "--wipe"), 300_000);
      expect([wrong.exitCode, wrong.stdout]).toEqual([1, ""]);
      expect(wrong.stderr).toContain("is in use by");
      const large = await operator.cctl(replace("tens-a", "--wipe"), 300_000);
      expect(large.stderr).toContain("use a disk with the same sector size");
      const dry = await operator.must(replace("fresh", "--dry-run"), 300_000);
      expect(dry).toMatch(/add disk \/dev\/\S+ \(.*serial fresh.*\) to array parity/);
      const before = await machine.waitArray("parity", isArrayFullyHealthy);
      expect(before.members?.map(({ serial }) => serial)).not.toContain("fresh");

      const eventCountBefore = (await machine.events()).length;
      await operator.must(replace("fresh"), 1_200_000);
      const parity = await machine.waitArray("parity", isArrayFullyHealthy);
      expect(parity.members?.map(({ serial, state }) => `${serial} ${state}`).toSorted()).toEqual([
        "fresh active",
        "parity-a active",
        "parity-b active",
      ]);
      const newEvents = (await machine.events()).slice(eventCountBefore);
      expect(newEvents.find(({ kind }) => kind === "disk-replaced")?.message).toContain("serial fresh");
      expect(newEvents.filter(({ kind }) => kind === "array-degraded" || kind === "array-member-lost")).toEqual([]);
      // The old disk is wiped, so it is never re-added.
      const old = await machine.vm.shell.run("mdadm --examine $(readlink -f /dev/disk/by-id/*parity-c)");
      expect(old.stderr).toContain("No md superblock");
      const file = join(operator.directory, "again.yaml");
      for (const text of [document, document.replace("serial: parity-c", "serial: fresh")]) {
        writeFileSync(file, text);
        const applied = await operator.must(["apply", machine.node, "--file", file, "--yes"], 300_000);
        expect(applied).toContain("unchanged");
      }
      await machine.expectContent();
    },
    LIMIT_MS,
  );
});

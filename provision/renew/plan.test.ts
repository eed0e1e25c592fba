/**
 * Tests what loop devices cannot show: mirrors and all kinds of boot environments. test/loop/renew.test.ts covers the
 * rest.
 */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { BootEnv, SlotEnv } from "../../boot/bootenv.ts";
import { FIRST_BOOT_ENV_GENERATION, createInitialBootEnv, findNewestBootEnv } from "../../boot/bootenv.ts";
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import {
  deriveSystemArrayUuid,
  MIRRORED_PARTITION_ROLES,
  derivePartitionUuids,
  deriveSecondDiskId,
} from "../../boot/uuids.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import { getRecordedInventory } from "../../test/machines/machines.ts";
import { checkOsRenewalRelease } from "./check-release.ts";
import type {
  DiskWithRaidMembers,
  BootMediaRelease,
  RaidMemberSuperblock,
  InstallationInspection,
  InspectedDisk,
} from "./model.ts";
import { parseMemberSuperblock } from "./parse.ts";
import { planOsRenewal } from "./plan.ts";
import {
  checkDisksSafeToRenew,
  selectUpToDateDisks,
  findInstallations,
  findInstallationId,
  selectInstallation,
} from "./select.ts";
import { inspectInstallation } from "./inspect.ts";
import { fakeHost } from "../../test/support/fake-host.ts";

const ID = "0123456789abcdef0123456789abcdef";
const NOW_MS = Date.UTC(2026, 11, 1);

function disk(serial: string, name: string): Disk {
  const [blank] = getRecordedInventory("blank-pair").disks;
  if (blank === undefined) throw new Error("no disk");
  const path = `/dev/${serial}`;
  const partitions = SYSTEM_PARTITIONS.map(({ role, number, name: label }) => ({
    path: `${path}${number}`,
    number,
    label,
    sizeBytes: 2 ** 20,
    partUuid: derivePartitionUuids(name)[role],
  }));
  return { ...blank, path, links: [], users: [], identity: { serial, sizeBytes: 1 }, partitions };
}

const [first, second, replacement] = [disk("a", ID), disk("b", deriveSecondDiskId(ID)), disk("c", "cd".repeat(16))];

const mirrorOf = (...disks: readonly Disk[]): DiskInventory => ({
  disks,
  arrays: [{ uuid: deriveSystemArrayUuid(ID, "state"), memberPaths: disks.map(({ path }) => `${path}7`) }],
  unknown: [],
});

const inSyncMember: RaidMemberSuperblock = { events: 10, arrayBytes: 1000, isJoining: false, ranAlone: false };
const diskWithMembers = (systemDisk: Disk, overrides: DiskWithRaidMembers["members"] = {}): DiskWithRaidMembers => ({
  disk: systemDisk,
  members: { ...Object.fromEntries(MIRRORED_PARTITION_ROLES.map((role) => [role, inSyncMember])), ...overrides },
});

describe("the disks of a mirrored system", () => {
  test("are not renewed if a superblock cannot be read", async () => {
    const host = fakeHost({ programs: { mdadm: () => ({ exitCode: null, timedOut: true }) } });
    const options = { host, image: undefined as never, readNode: () => Promise.reject(new Error("not expected")) };
    const inspections = findInstallations(mirrorOf(first, second)).map((each) => inspectInstallation(options, each));
    expect(await Promise.all(inspections)).toMatchObject([{ error: { code: "mdadm" } }]);
  });

  test("form one installation, identified by either disk, or by the state if both were replaced", () => {
    const idsOf = (recorded: string | undefined, ...disks: readonly Disk[]) =>
      findInstallations(mirrorOf(...disks)).map((each) => findInstallationId(each, recorded));
    for (const disks of [[first, second], [second], [replacement, second]])
      expect(idsOf(undefined, ...disks)).toEqual([ID]);
    expect([idsOf(ID, replacement), idsOf(deriveSecondDiskId(ID), replacement)]).toEqual([[ID], [undefined]]);
    const all = findInstallations(mirrorOf(first, second));
    for (const name of ["a", "b", ID]) expect(selectInstallation(all, name).ok).toBe(true);
  });

  test("are not mistaken for a plain disk if the state array's superblock is gone", () => {
    const inventory = {
      ...mirrorOf(first),
      arrays: [{ uuid: deriveSystemArrayUuid(ID, "data"), memberPaths: ["/dev/a8"] }],
    };
    expect(checkDisksSafeToRenew({ disks: [first] }, inventory)).toMatchObject({ error: { code: "no-array" } });
  });

  test("have superblocks that are parsed from mdadm's output", () => {
    const examined = (name: string) =>
      parseMemberSuperblock(readFileSync(join(import.meta.dir, "../..", name), "utf8"));
    expect(examined("disks/testdata/mdadm-examine-md10a.txt")).toEqual({
      ...inSyncMember,
      events: 1,
      arrayBytes: 98_240 * 1024,
    });
    expect(examined("raid/testdata/mdadm-examine-parity-log-first-build.txt")?.isJoining).toBe(true);
    expect(parseMemberSuperblock("")).toBeUndefined();
  });

  test.each<[string, Partial<RaidMemberSuperblock>, Partial<RaidMemberSuperblock>, string]>([
    ["are both current if their superblocks are equal", {}, {}, "a b"],
    ["are both current after a power loss between two superblock updates", { events: 11 }, {}, "a b"],
    ["exclude a disk with an older event count", {}, { events: 12 }, "b"],
    ["exclude a disk whose peer ran without it", { events: 11, ranAlone: true }, {}, "a"],
    ["exclude a disk that is being rebuilt", { isJoining: true, events: 30 }, { ranAlone: true }, "b"],
    ["are refused if each ran without the other", { events: 40, ranAlone: true }, { ranAlone: true }, "mirror-parted"],
  ])("%s", (_, a, b, current) => {
    const found = selectUpToDateDisks([
      diskWithMembers(first, { data: { ...inSyncMember, ...a } }),
      diskWithMembers(second, { data: { ...inSyncMember, ...b } }),
    ]);
    expect(found.ok ? found.value.map(({ identity }) => identity.serial).join(" ") : found.error.code).toBe(current);
  });
});

const medium: BootMediaRelease = {
  version: "0.3.0",
  k0sVersion: "v1.36.0+k0s.0",
  args: "",
  image: { directory: "/medium", rootBytes: 1000, rootHash: "c".repeat(64), hashOffsetBytes: 0 },
};
const slot = (version: string): SlotEnv => ({ version, rootHash: "a".repeat(64), hashOffsetBytes: 0, args: version });
const inspectedDisk = (systemDisk: Disk, isCurrent: boolean, env?: Partial<BootEnv>): InspectedDisk => ({
  ...diskWithMembers(systemDisk),
  isCurrent,
  ...(env && { env: { ...createInitialBootEnv(ID), ...env } }),
});

function plan(disks: readonly InspectedDisk[], overrides: Partial<InstallationInspection> = {}, from = medium) {
  const slots = { A: slot("0.1.0"), B: slot("0.2.0") };
  const planned = planOsRenewal(
    { id: ID, isMirrored: true, disks, slots, fresh: [], node: { name: "n" }, ...overrides },
    from,
    NOW_MS,
  );
  const steps = planned.ok ? planned.value.steps : [];
  return {
    refusal: planned.ok ? undefined : planned.error.code,
    ids: steps.map(({ id }) => id),
    envs: steps.flatMap((step) => (step.kind === "renew:environment" ? [step.env] : [])),
    slot: steps.find((step) => step.kind === "renew:slot"),
    summary: planned.ok ? planned.value.summary : [],
    text: JSON.stringify(steps),
  };
}

describe("planning a renewal", () => {
  test("cancels a trial boot of the other slot before writing it, and switches slots last", () => {
    const { ids, envs } = plan([
      inspectedDisk(first, true, { try: "B", state: { A: "good", B: "good" } }),
      inspectedDisk(second, true, {}),
    ]);
    expect(ids).toEqual(["renew:withdraw", "renew:slot", "renew:loader", "renew:loader:mirror", "renew:switch"]);
    expect(envs.map((env) => [env.good, env.try, env.state.B === "good"])).toEqual([
      ["A", undefined, false],
      ["B", undefined, true],
    ]);
    const armed = plan([inspectedDisk(first, true, { try: "B", state: { A: "good", B: "good" } })]);
    expect(armed.envs[0]).toEqual({
      ...createInitialBootEnv(ID),
      generation: FIRST_BOOT_ENV_GENERATION + 1,
      state: { A: "good", B: "fail" },
    });
  });

  test("neither writes nor trusts a stale disk, and uses a higher generation than it has", () => {
    const stale = inspectedDisk(first, false, { generation: FIRST_BOOT_ENV_GENERATION + 50, good: "B" });
    const { envs, slot: written, text } = plan([stale, inspectedDisk(second, true, {})]);
    expect(written?.write.slot).toBe("B");
    for (const { path, partUuid = "" } of first.partitions) {
      expect(text).not.toContain(`"${path}"`);
      expect(written?.arrays.flatMap(({ members }) => members)).not.toContain(partUuid);
    }
    expect(text).not.toContain(derivePartitionUuids(ID).esp);
    for (const env of envs) expect(findNewestBootEnv([stale.env ?? env, env])).toBe(env);
  });

  test("without a boot environment, keeps the later release and its arguments and exceeds any absent disk's generation", () => {
    const { envs, slot: written } = plan([inspectedDisk(first, true)]);
    expect([written?.write.slot, envs.map(({ good }) => good)]).toEqual(["A", ["B", "A"]]);
    expect(written?.write.slotEnv).toContain("args=0.2.0\n");
    expect(envs[0]?.generation).toBeGreaterThan(FIRST_BOOT_ENV_GENERATION + 1_000_000);
  });

  test.each(["A", "B"] as const)(
    "without a boot environment, keeps the recorded good slot (%s) if both slots hold the same release",
    (goodSlot) => {
      const slots = { A: { ...slot("0.3.0"), args: "from=A" }, B: { ...slot("0.3.0"), args: "from=B" } };
      const { envs } = plan([inspectedDisk(first, true)], { slots, fresh: ["A", "B"], node: { name: "n", goodSlot } });
      expect(envs.map(({ good }) => good)).toEqual([goodSlot]);
    },
  );

  test.each<[Partial<BootEnv> | undefined]>([[{ good: "B" }], [undefined]])(
    "leaves out the document's arguments if the only readable ones failed their trial boot (boot environment: %j)",
    (env) => {
      const args = "hostname=n1 corium.document-args bad";
      const { slot: written } = plan([inspectedDisk(first, true, env)], {
        slots: { A: { ...slot("0.3.0"), args } },
        fresh: ["A"],
        node: { name: "n", goodSlot: "B", failedKernelArgs: args },
      });
      expect(written?.write.slotEnv).toContain("args=hostname=n1\n");
    },
  );

  test("writes the other slot to add the media's kernel arguments, even if the release is intact, and only once", () => {
    const [disks, from] = [[inspectedDisk(first, true, {})], { ...medium, args: "hostname=media pcie_aspm=off" }];
    const withArgs = (args: string) => plan(disks, { fresh: ["A"], slots: { A: { ...slot("0.3.0"), args } } }, from);
    expect(withArgs("hostname=n1").slot?.write.slotEnv).toContain("args=hostname=n1 pcie_aspm=off\n");
    expect(withArgs("hostname=n1 pcie_aspm=off").ids).toEqual(["renew:loader", "renew:switch"]);
  });

  test("shows the warnings about the media's kernel arguments in the summary", () => {
    const from = { ...medium, argWarnings: ["kernel argument a is not kept"] };
    expect(plan([inspectedDisk(first, true, {})], {}, from).summary).toContain(
      "warning: kernel argument a is not kept",
    );
  });

  test("compares with the good slot's release, or with the last operation's if that slot is gone", () => {
    const disks = [inspectedDisk(first, true, {})];
    const older = { ...medium, version: "0.1.5" };
    const node = { name: "n", version: "0.2.0" };
    expect(plan(disks, { node }, older).refusal).toBeUndefined();
    expect(plan(disks, { node, slots: {} }, older).refusal).toBe("older");
  });

  test("checks a mirrored slot's size by its array, which is smaller than its partition", () => {
    const larger = { ...medium, image: { ...medium.image, rootBytes: 1001 } };
    expect(plan([inspectedDisk(first, true, {})], {}, larger).refusal).toBe("slot-too-small");
  });
});

describe("planning the renewal of an encrypted node", () => {
  const disks = [inspectedDisk(first, true, {})];
  const node = { name: "n", encryption: "locked" } as const;
  const sameBuild = { ...slot(medium.version), rootHash: medium.image.rootHash };

  test.each<[string, InstallationInspection["slots"], string | undefined]>([
    ["accepts the build in the good slot", { A: sameBuild, B: slot("0.1.0") }, undefined],
    ["accepts the build in the only readable slot", { B: sameBuild }, undefined],
    ["refuses a newer release", { A: slot("0.2.0"), B: sameBuild }, "state-locked"],
    ["refuses another build of the same release", { A: slot(medium.version) }, "state-locked"],
    ["refuses any release if no slot is readable", {}, "state-locked"],
  ])("whose state stays locked %s", (_, slots, refusal) => {
    const planned = plan(disks, { node, slots });
    expect<string | undefined>(planned.refusal).toBe(refusal);
    if (refusal === undefined) expect(planned.summary.at(-1)).toContain("may need the recovery key");
  });

  test("accepts a newer release once the TPM has unlocked its state", () => {
    expect(plan(disks, { node: { ...node, encryption: "unlocked" } }).refusal).toBeUndefined();
  });

  test("does not quote its document if that is invalid", () => {
    const runs = { k0sVersion: medium.k0sVersion, document: "role: private-value\n" };
    const check = (more: object) =>
      JSON.stringify(checkOsRenewalRelease(medium, "0.2.0", { name: "n", runs, ...more }));
    expect(check({})).toContain("private-value");
    expect(check({ encryption: "unlocked" })).toContain("is not valid");
    expect(check({ encryption: "unlocked" })).not.toContain("private-value");
  });
});

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, setDefaultTimeout, test } from "bun:test";
import {
  createSequentialUuidGenerator,
  getRecordedInventory,
  makeRaid1Spec,
  makeDiskSpec,
  makeStorageDocument,
} from "../../test/machines/machines.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { planMountStep } from "../../render/mount-plan.ts";
import { planStorage } from "./plan.ts";
import { listFilesHiddenByMounts } from "./run-steps.ts";
import { testNeeding } from "../../test/runner/needs.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const mountSpec = {
  id: "mount:data",
  name: "data",
  uuid: "0e9554b0-c265-4354-9dd2-04caa654d74e",
  filesystem: "ext4",
  role: "single",
} as const;

const requiresMountsLine = (point: string): string =>
  planMountStep({ ...mountSpec, point })
    .files.map(({ content }) => /^RequiresMountsFor=.*$/m.exec(content)?.[0])
    .find((line) => line !== undefined) ?? "";

test("quotes a mount point with spaces or quotes in RequiresMountsFor", () => {
  expect(requiresMountsLine("/var/lib/k0s")).toBe("RequiresMountsFor=/var/lib/k0s");
  expect(requiresMountsLine("/var/lib/k0s/my data")).toBe('RequiresMountsFor="/var/lib/k0s/my data"');
  expect(requiresMountsLine(`/var/lib/k0s/"o'`)).toBe(`RequiresMountsFor="/var/lib/k0s/\\"o'"`);
});

testNeeding(["systemd-analyze"], "systemd parses each mount point as one path that matches the unit's name", () => {
  const directory = mkdtempSync(join(tmpdir(), "corium-units-"));
  const verifyUnits = (files: readonly string[]): readonly string[] =>
    spawnSync("systemd-analyze", ["verify", "--man=no", ...files], { encoding: "utf8" })
      .stderr.split("\n")
      .filter((line) => /not absolute|Where=|bad unit/.test(line));
  const write = (name: string, content: string): string => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const service = "[Service]\nExecStart=/bin/true\n";
  try {
    const points = ["/var/lib/k0s/my data", `/var/lib/k0s/"o'`, "/var/lib/k0s/50%n", "/var/lib/k0s/ä  b"];
    const files = points.flatMap((point, index) => {
      const step = planMountStep({ ...mountSpec, point });
      const [unit, dropIn] = step.files.map(({ content }) => content);
      return [write(step.unit, unit ?? ""), write(`k0s-${index}.service`, `${dropIn ?? ""}${service}`)];
    });
    expect(verifyUnits(files)).toEqual([]);
    // As a control, systemd does complain about an unquoted path.
    const unquoted = write("bare.service", `[Unit]\nRequiresMountsFor=/var/lib/k0s/my data\n${service}`);
    expect(verifyUnits([unquoted])).toHaveLength(1);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("refuses a mount point that is not empty before any disk is wiped", async () => {
  const document = makeStorageDocument({
    raid: [makeRaid1Spec({ mountPoint: "/srv/mounted" })],
    disks: [makeDiskSpec({ device: { serial: "C" }, mountPoint: "/var/lib/systemd" })],
  });
  const pair = getRecordedInventory("blank-pair");
  const third = { ...pair.disks[1], path: "/dev/vdd", links: [], identity: { serial: "C", sizeBytes: 1 } };
  const inventory = { ...pair, disks: [...pair.disks, third as (typeof pair.disks)[number]] };
  const host = fakeHost({
    files: {
      "/var/lib/systemd/random-seed": "x",
      "/var/lib/systemd/timers/a": "x",
      "/srv/mounted/photos": "x",
    },
    programs: {
      findmnt: () => JSON.stringify({ filesystems: [{ target: "/srv/mounted", source: "/dev/md127", uuid: "u" }] }),
    },
  });
  const listed = await listFilesHiddenByMounts(host, document);
  if (!listed.ok) throw new Error(listed.error.message);
  const hidden = listed.value;
  // The contents of a filesystem that is already mounted would not be hidden.
  expect([...hidden]).toEqual([["/var/lib/systemd", ["random-seed", "timers"]]]);
  const input = { document, inventory, owned: [], intents: [], uuid: createSequentialUuidGenerator() };
  expect(planStorage(input).steps.length).toBeGreaterThan(0);
  const refused = planStorage({ ...input, hidden });
  expect(refused.steps).toEqual([]);
  expect(refused.findings).toMatchObject([
    {
      severity: "error",
      code: "point-not-empty",
      path: "disks[0].mountPoint",
      message: "/var/lib/systemd is not empty, and the mount would hide its contents: random-seed, timers",
    },
  ]);
});

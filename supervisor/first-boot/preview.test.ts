import { describe, expect, test } from "bun:test";
import type { ApplyAnswer, EnrollAnswer, FirstBootPlan } from "../../api/wire.ts";
import { formatFirstBootPlan } from "../../cctl/output/first-boot.ts";
import { parseDocument } from "../../config/load.ts";
import { RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk } from "../../lib/core/disk.ts";
import { ok } from "../../lib/core/result.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import { derivePartitionUuids } from "../../boot/uuids.ts";
import { UNFINISHED_STATE_PARTITION_NAME } from "../../provision/install/table.ts";
import { beginOperation } from "../../state/runner.ts";
import { blankDisk } from "../../test/support/disks.ts";
import { fakeApi, readFakeClaimCode } from "../../test/support/fake-api.ts";
import { SECURE_BOOT_TPM_FILES, addFakeTpmPrograms } from "../../test/support/fake-cryptsetup/system-volumes.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../../test/support/first-boot.ts";
import { sampleListedRelease } from "../../test/support/releases.ts";
import { recordWipeOwnConsent } from "../node/storage/wipe-own-consent.ts";
import { createInstallPreflight } from "./installer.ts";
import { createFirstBootPlanner } from "./preview.ts";

const GIB = 1024 ** 3;
const IMAGE = "/run/corium/medium/corium";
const LIVE = { mode: "live", rootHash: "a".repeat(64), image: { directory: IMAGE, hashOffsetBytes: 4096 } } as const;

const disk = (serial: string, more: Partial<Disk> = {}): Disk =>
  blankDisk(
    `/dev/vd${serial.toLowerCase()}`,
    { serial, model: "QEMU", sizeBytes: more.sizeBytes ?? 16 * GIB },
    { type: "ssd", ...more },
  );
const withExt4 = (serial: string, label = "old"): Disk =>
  disk(serial, {
    signatures: [{ type: "ext4", device: disk(serial).path, where: "the whole disk", uuid: `uuid-${serial}`, label }],
  });
const withCorium = (serial: string): Disk =>
  disk(serial, {
    partitions: SYSTEM_PARTITIONS.map(({ number, name }) => ({
      path: `${disk(serial).path}${number}`,
      number,
      sizeBytes: GIB,
      label: name,
    })),
  });

async function machineWith(mode: "live" | "disk", disks: readonly Disk[] | "unreadable") {
  const machine = createFirstBootMachine(undefined, {
    [`${IMAGE}/root.img`]: "x".repeat(8192),
    [`${IMAGE}/vmlinuz`]: "k",
    [`${IMAGE}/initrd`]: "i",
  });
  const services = createFakeBootstrapServices(machine, {
    boot: mode === "live" ? LIVE : { mode },
    readInventory: async () =>
      disks === "unreadable" ? fail("lsblk", "lsblk failed") : ok({ disks, arrays: [], unknown: [] }),
  });
  const api = await fakeApi({
    state: machine.state,
    planFirstBoot: createFirstBootPlanner(services),
    ...(mode === "live" && { install: createInstallPreflight(services) }),
  });
  const plan = async (document: string, secrets?: Record<string, string>): Promise<FirstBootPlan> => {
    const response = await api.call("POST", "/v1/config?dryRun=true", { json: { document, secrets } });
    const { firstBoot } = response.json as unknown as ApplyAnswer;
    if (firstBoot === undefined) throw new Error(`no plan: ${response.text}`);
    return firstBoot;
  };
  return { machine, api, plan };
}

const disksOf = ({ disks }: FirstBootPlan) => disks.map(({ serial, use, effect }) => `${serial}: ${use}: ${effect}`);
const problemsOf = ({ problems }: FirstBootPlan) => problems.map(({ code, path }) => `${code} ${path}`);
const INSTALL_ON_A = "role: single\ninstall: {disk: {serial: A}}\n";

test("a dry run shows when the new machine will first check for upgrades", async () => {
  const { machine, plan } = await machineWith("live", [disk("A")]);
  machine.host.programs.set("systemd-analyze", () => "    Next elapse: Sun 2027-01-10 04:00:00 UTC\n");
  const planned = await plan(
    `${INSTALL_ON_A}upgrades: {automatic: apply, source: {url: https://localhost/corium}, schedule: Sun 04:00}`,
  );
  expect(formatFirstBootPlan(planned, (text) => text)).toContain("next upgrade check: Sun 2027-01-10 04:00 UTC");
});

test("a dry run shows that a mistyped volumes.path is on the system disk", async () => {
  const { plan } = await machineWith("live", [disk("A"), disk("B")]);
  const planned = await plan(`${INSTALL_ON_A}disks: [{name: data, device: {serial: B}, mountPoint: /srv/data}]
volumes: {path: /srv/date/volumes}`);
  expect(formatFirstBootPlan(planned, (text) => text)).toContain(
    "volumes.path /srv/date/volumes is on the system disk, not on /srv/data",
  );
});

test("a dry run lists the images of k0s if the document has image bundles", async () => {
  const { machine, plan } = await machineWith("live", [disk("A")]);
  const k0sImages = ["quay.io/k0sproject/pause:1"];
  machine.host.put(RELEASE_METADATA_FILE, JSON.stringify(sampleListedRelease("1.0.0", { k0sImages })));
  expect((await plan(INSTALL_ON_A)).k0sImages).toBeUndefined();
  expect((await plan(`${INSTALL_ON_A}images: [{name: k0s, sha256: ${"a".repeat(64)}}]`)).k0sImages).toEqual(k0sImages);
});

describe("a dry run with install.encrypt", () => {
  const document = "role: single\ninstall: {disk: {serial: A}, encrypt: tpm2}\n";

  test("needs a working TPM on a live system, but no recovery key yet", async () => {
    const { machine, plan } = await machineWith("live", [disk("A")]);
    expect(problemsOf(await plan(document))).toEqual(["no-tpm2 install.encrypt"]);
    for (const [path, content] of Object.entries(SECURE_BOOT_TPM_FILES)) machine.host.put(path, content);
    const tpm = addFakeTpmPrograms(machine.host);
    expect(problemsOf(await plan(document))).toEqual([]);
    tpm.isEnrolmentBroken = true;
    expect(problemsOf(await plan(document))).toEqual(["tpm-unusable install.encrypt"]);
  });

  test("is refused on a node that was installed without encryption", async () => {
    const planOn = async (users: Disk["users"]) =>
      (await machineWith("disk", [disk("A", { isSystemDisk: true, users })])).plan(document);
    expect(problemsOf(await planOn([]))).toEqual(["not-encrypted install.encrypt"]);
    expect(problemsOf(await planOn([{ kind: "dm", name: "corium-state", isBusy: true }]))).toEqual([]);
  });
});

describe("a dry run on a live system", () => {
  test("lists every disk of the installation and of the first boot, and writes nothing", async () => {
    const { machine, api, plan } = await machineWith("live", [
      ...[..."ACDFGH"].map((serial) => disk(serial)),
      withExt4("B"),
      withExt4("E"),
      withExt4("K", "corium-kept"),
    ]);
    const files = machine.host.paths("/");
    const planned = await plan(`role: single
install: {disk: {serial: A}, mirror: {serial: B}, wipe: true}
disks:
  - {name: logs, device: {serial: E}, mountPoint: /srv/logs, wipe: true}
  - {name: kept, device: {serial: K}, mountPoint: /srv/kept, wipe: true}
raid: [{name: data, level: 1, devices: [{serial: C}, {serial: D}], spares: [{serial: F}], filesystem: none}]
luks:
  - {name: vault, device: /dev/md/data, unlock: passphrase, passphrase: correct horse battery, mountPoint: /srv/vault}
  - {name: safe, device: {serial: G}, unlock: passphrase, passphrase: correct horse battery, mountPoint: /srv/safe}
`);
    expect(planned).toMatchObject({ isLive: true, willInstall: true, problems: [] });
    expect(disksOf(planned)).toEqual([
      "A: system: blank",
      "B: system mirror: erased",
      "E: data disk logs at /srv/logs: erased",
      "K: data disk kept at /srv/kept: reused",
      "C: member of RAID 1 array data, with encrypted volume vault at /srv/vault: blank",
      "D: member of RAID 1 array data, with encrypted volume vault at /srv/vault: blank",
      "F: spare of RAID 1 array data, with encrypted volume vault at /srv/vault: blank",
      "G: encrypted volume safe at /srv/safe: blank",
    ]);
    expect(planned.disks[1]).toMatchObject({
      device: "/dev/vdb",
      description: "/dev/vdb (QEMU, serial B, 16 GiB)",
      content: 'ext4 "old" on the whole disk',
    });
    expect([machine.host.paths("/"), machine.destroyed, api.pokes.count]).toEqual([files, [], 0]);
    expect([machine.state.documents.list(), machine.state.journal.intents()]).toEqual([[], []]);
  });

  test("resolves a data disk's selector among the disks that the installation leaves", async () => {
    const { plan } = await machineWith("live", [disk("A"), disk("B")]);
    const planned = await plan(`${INSTALL_ON_A}disks: [{name: data, device: {type: ssd}, mountPoint: /srv/data}]\n`);
    expect([disksOf(planned), planned.problems]).toEqual([
      ["A: system: blank", "B: data disk data at /srv/data: blank"],
      [],
    ]);
  });

  test.each([
    ["install: {disk: {serial: Z}}", ["disk-not-found install.disk"]],
    ["install: {disk: {type: ssd}}", ["disk-ambiguous install.disk"]],
    ["install: {disk: {serial: B}}", ["holds-data install.disk"]],
    [
      "install: {disk: {serial: A}}\ndisks: [{name: d, device: {type: nvme}, mountPoint: /srv/d}]",
      ["claimed-twice disks[0].device"],
    ],
    [
      "install: {disk: {serial: A}}\ndisks: [{name: d, device: {serial: B}, mountPoint: /srv/d}]\nlinks: [{match: eth9, dhcp4: true}]",
      ["no-card links[0].match", "holds-data disks[0].device"],
    ],
  ])("reports why %j would be refused", async (text, expected) => {
    const { plan } = await machineWith("live", [disk("A", { type: "nvme" }), withExt4("B"), disk("C")]);
    expect(problemsOf(await plan(`role: single\n${text}\n`))).toEqual(expected);
  });

  test("shows an installed Corium as erased only with wipe and --wipe-own", async () => {
    const { machine, plan } = await machineWith("live", [withCorium("A")]);
    const text = "role: single\ninstall: {disk: {serial: A}, wipe: true}\n";
    const refused = await plan(text);
    expect([disksOf(refused), problemsOf(refused)]).toEqual([["A: system: refused"], ["installed install.disk"]]);
    recordWipeOwnConsent(machine.state, { atMs: 1, by: "ann" });
    const erased = await plan(text);
    expect([erased.disks[0]?.content, disksOf(erased), erased.problems]).toEqual([
      "a Corium installation",
      ["A: system: erased"],
      [],
    ]);
  });

  test("names an unfinished installation, which is erased without wipe", async () => {
    const uuids = derivePartitionUuids("0123456789abcdef0123456789abcdef");
    const partitions = SYSTEM_PARTITIONS.map(({ number, name, role }) => ({
      path: `/dev/vda${number}`,
      number,
      sizeBytes: GIB,
      label: role === "state" ? UNFINISHED_STATE_PARTITION_NAME : name,
      partUuid: uuids[role],
    }));
    const { plan } = await machineWith("live", [disk("A", { partitions })]);
    const { disks, problems } = await plan("role: single\ninstall: {disk: {serial: A}}\n");
    expect(disks).toMatchObject([{ effect: "erased", content: "an unfinished Corium installation" }]);
    expect(problems).toEqual([]);
  });

  test("warns about a Corium installation that stays on another disk", async () => {
    const { plan } = await machineWith("live", [disk("A"), withCorium("B")]);
    const planned = await plan(INSTALL_ON_A);
    expect([planned.problems, planned.warnings.map(({ code }) => code)]).toEqual([[], ["other-installation"]]);
  });

  test("does not inspect a machine that is being installed", async () => {
    const { machine, api, plan } = await machineWith("live", "unreadable");
    api.bootstrap = "running";
    expect(problemsOf(await plan(INSTALL_ON_A))).toEqual(["not-inspected "]);
    beginOperation({ ...machine, version: "1" }, "install", { kind: "document" });
    expect(await plan(INSTALL_ON_A)).toMatchObject({ isProvisioning: true, problems: [] });
  });
});

describe("a document without install on a live system", () => {
  const disks = [disk("A", { sizeBytes: 500 * GIB }), disk("B"), withExt4("C"), disk("D", { sizeBytes: GIB })];

  test("gets the disks and a valid line for the smallest blank one that fits", async () => {
    const planned = await (await machineWith("live", disks)).plan("role: single\n");
    expect(planned).toMatchObject({ isLive: true, willInstall: false, disks: [], problems: [] });
    expect([planned.availableDisks?.length, planned.installHint]).toEqual([4, "install: { disk: { serial: B } }"]);
    expect(parseDocument(`role: single\n${planned.installHint}\n`, { nowMs: 0 }).findings).toEqual([]);
  });

  test("gets no line that would erase data", async () => {
    const planned = await (await machineWith("live", [withExt4("C"), withCorium("E")])).plan("role: single\n");
    expect(planned.installHint).toBeUndefined();
  });

  test("is accepted by a claim and by an apply, whose responses say that nothing is installed", async () => {
    const { api } = await machineWith("live", disks);
    const ca = await createOperatorCa({ commonName: "ops", nowMs: api.fake.clock.nowMs(), random: realRandom });
    const json = { code: readFakeClaimCode(api.fake), operatorCA: ca.certificate, document: "role: single\n" };
    const enrolled = await api.call("POST", "/v1/enroll", { json, as: { kind: "unclaimed" } });
    expect((enrolled.json as unknown as EnrollAnswer).firstBoot).toMatchObject({ isLive: true, willInstall: false });
    const applied = await api.call("POST", "/v1/config", { json: { document: "role: single\n" } });
    expect(applied.json).toMatchObject({
      status: "applied",
      consequences: ["the machine keeps waiting for a document with an install section"],
      firstBoot: { willInstall: false },
    });
  });
});

describe("a dry run on an installed node that has no document yet", () => {
  const HA = "role: controller\ncluster: {endpoint: 192.168.1.100}\njoin: {tokenFrom: {file: /t}}\n";
  const ha = (link: string) =>
    `ha: {enabled: true, virtualIP: 192.168.1.100/24, interface: ${link}, authPassFrom: {file: /etc/corium/secrets/vrrp}}\n`;

  test("lists the data disks, and never the system disk", async () => {
    const { plan } = await machineWith("disk", [disk("A", { isSystemDisk: true }), withExt4("B")]);
    const planned = await plan(`${INSTALL_ON_A}disks: [{name: d, device: {serial: B}, mountPoint: /srv/d}]\n`);
    expect(planned).toMatchObject({ isLive: false, willInstall: false });
    expect(disksOf(planned)).toEqual(["B: data disk d at /srv/d: refused"]);
  });

  test("has no problem on a machine without disks", async () => {
    const { plan } = await machineWith("disk", []);
    expect(await plan(INSTALL_ON_A)).toEqual({
      architecture: "amd64",
      space: [{ mountPoint: "/var", maxFreeBytes: 2 ** 40 }],
      confirmation: expect.any(String),
      isLive: false,
      willInstall: false,
      disks: [],
      network: { interface: "eth0", address: "192.168.1.10" },
      problems: [],
      warnings: [],
    });
  });

  test("reports an invalid secret that comes with the document, without showing it", async () => {
    const { plan } = await machineWith("disk", []);
    expect((await plan(HA + ha("eth0"), { vrrp: "hunter2" })).problems).toEqual([]);
    const planned = await plan(HA + ha("eth0"), { vrrp: "much-too-long" });
    expect(problemsOf(planned)).toEqual(["secret-invalid ha.authPassFrom"]);
    expect(JSON.stringify(planned)).not.toContain("much-too-long");
  });

  test("only warns about a virtual IP on a VLAN that has no lease yet", async () => {
    const { plan } = await machineWith("disk", []);
    const links = "links: [{match: eth0, dhcp4: true}, {name: v7, vlan: {id: 7, link: eth0}, dhcp4: true}]\n";
    const planned = await plan(HA + ha("v7") + links);
    expect(planned.warnings.map(({ code }) => code)).toContain("vip-off-subnet");
    expect(planned.problems.map(({ code }) => code)).not.toContain("vip-off-subnet");
  });
});

test("refuses a new volume on an array whose passphrase file is still encrypted", async () => {
  const { plan } = await machineWith("live", [disk("A"), disk("B"), disk("C")]);
  const document = `${INSTALL_ON_A}raid: [{name: r, level: 1, devices: [{serial: B}, {serial: C}], filesystem: none}]
luks: [{name: v, device: /dev/md/r, unlock: passphrase, passphraseFrom: {file: /etc/corium/secrets/v}}]\n`;
  const planned = await plan(document, { v: '{"data": "ENC[AES256_GCM,data:abc]"}' });
  expect(problemsOf(planned)).toEqual(["unfilled-passphrase luks[0].passphraseFrom"]);
});

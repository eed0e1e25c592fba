/**
 * Tests encrypted volumes from plan to mount on an in-memory machine, including resuming after any power loss, adoption
 * and refusal.
 */
import { describe, expect, test } from "bun:test";
import type { LuksSpec } from "../../config/document.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { OwnedStorage } from "../../lib/core/disk.ts";
import { ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import type { TpmFacts } from "../../luks/model.ts";
import { createStateStore } from "../../state/open.ts";
import { MachineDied } from "../../test/support/fake-call.ts";
import type { FakeHost } from "../../test/support/fake-host.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { makeStorageDocument } from "../../test/machines/machines.ts";
import { copyDatabase } from "../../test/support/copied-database.ts";
import { FakeDataVolume, type FakeVolumeDescription } from "../../test/support/fake-cryptsetup/data-volume.ts";
import { executeSteps } from "../machine/execute.ts";
import { planStorage } from "./plan.ts";
import { probeLuksVolumes, storageStepExecutors } from "./run-steps.ts";

const vault = (more: Partial<LuksSpec> = {}): LuksSpec => ({
  name: "vault",
  device: { serial: "A" },
  unlock: "tpm2",
  filesystem: "ext4",
  mountPoint: "/srv/vault",
  wipe: false,
  ...more,
});
const byPassphrase = vault({ unlock: "passphrase", passphrase: "correct horse" });
const KEY = "luks[vault].passphrase";
const trusted: TpmFacts = { versionMajor: 2, isEfi: true, isSecureBoot: true, isAcknowledged: false };

interface TestNode {
  readonly luks: FakeDataVolume;
  readonly host: FakeHost;
  readonly state: ReturnType<typeof createStateStore>;
  readonly owned: OwnedStorage[];
}

function createNode(disk: { readonly header?: FakeVolumeDescription } = {}): TestNode {
  const luks = new FakeDataVolume(disk.header);
  const open = (mapping: string) => (fake: FakeHost) => luks.openByCrypttab(mapping, fake);
  const host = fakeHost({
    files: {
      "/sys/class/tpm/tpm0/tpm_version_major": "2\n",
      "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c": new Uint8Array([6, 0, 0, 0, 1]),
      "/dev/vdb": "",
      ...(disk.header === undefined ? {} : { [`/dev/disk/by-uuid/${disk.header.uuid}`]: "" }),
    },
    programs: luks.programs,
    units: {
      "systemd-cryptsetup@corium\\x2dluks\\x2dvault.service": { onStart: open("corium-luks-vault") },
      "srv-vault.mount": { onStart: () => luks.mount("corium-luks-vault", "/srv/vault") },
    },
  });
  const { systemd } = host;
  const enable: FakeHost["systemd"]["enable"] = async (name) => {
    host.put(`/etc/systemd/system/local-fs.target.wants/${name}`, "");
    return systemd.enable(name);
  };
  return {
    luks,
    host: { ...host, systemd: { ...systemd, enable } },
    state: createStateStore(copyDatabase()),
    owned: [],
  };
}

async function provision(node: TestNode, spec: LuksSpec = vault(), ownLossSinceMs?: number): Promise<string[]> {
  const { host, luks, state } = node;
  const document = makeStorageDocument({ luks: [spec] });
  const records = { inventory: luks.inventory(), owned: node.owned, intents: state.journal.intents() };
  const secret = spec.passphrase === undefined ? undefined : new Secret(KEY, spec.passphrase);
  const volumes = await probeLuksVolumes(host, document, records, async () => ok(secret));
  if (!volumes.ok) throw new Error(formatError(volumes.error));
  const plan = planStorage({
    document,
    ...records,
    volumes: volumes.value,
    uuid: () => host.random.uuid(),
    ...(ownLossSinceMs === undefined ? {} : { ownLossSinceMs }),
  });
  const errors = plan.findings.filter(({ severity }) => severity === "error");
  if (errors.length > 0) return errors.map(({ code, path, message }) => `${code} ${path}: ${message}`);
  const result = await executeSteps(plan.steps, storageStepExecutors, {
    host,
    secrets: new Map(secret === undefined ? [] : [[KEY, secret]]),
    journal: state.journal,
    inventory: async () => ok(luks.inventory()),
    isSuperseded: (intent) => ownLossSinceMs !== undefined && intent.openedAtMs < ownLossSinceMs,
  });
  if (!result.ok) return [formatError(result.error)];
  node.owned.splice(0, node.owned.length, ...plan.owned);
  return [];
}

function reboot({ luks, host }: TestNode): void {
  luks.machine.restart();
  host.boot();
  host.put("/dev/vdb", "");
  const uuid = luks.describe()?.uuid;
  if (uuid !== undefined) host.put(`/dev/disk/by-uuid/${uuid}`, "", { kind: "block" });
  for (const unit of host.unitTable.values()) unit.activeState = "inactive";
}

const headerOf = ({ luks }: TestNode) => luks.describe();
const slotKinds = (node: TestNode): string[] => headerOf(node)?.slots.map(({ kind }) => kind) ?? [];
/** Planning tests the TPM with a volume and a key in memory. */
const isTpmTest = (call: string): boolean => /\/run\/corium\/(?:tpm-test|luks)-[0-9a-f-]{36}\./.test(call);
const executed = ({ host }: TestNode, program: string): string[] =>
  host.calls.filter((call) => call.startsWith(`exec ${program} `) && !isTpmTest(call)).map((call) => call.slice(5));

describe("a volume unlocked by the TPM", () => {
  test("is formatted, bound, opened and mounted, with only the TPM key slot left", async () => {
    const node = createNode();
    expect(await provision(node)).toEqual([]);
    expect(slotKinds(node)).toEqual(["tpm2"]);
    expect(node.luks.machine.mounts[0]?.point).toBe("/srv/vault");
    expect(node.host.paths("/var/lib/corium/luks")).toEqual([]);
    const uuid = headerOf(node)?.uuid ?? "";
    expect(node.host.text("/etc/crypttab")).toContain(
      `corium-luks-vault UUID=${uuid} none luks,tpm2-device=auto,headless=1,nofail,token-timeout=10s\n`,
    );
    expect(node.host.text("/var/lib/corium/etc/crypttab")).toBe(node.host.text("/etc/crypttab"));
    expect(node.owned).toMatchObject([{ kind: "luks", name: "vault", uuid, disks: [{ serial: "A" }] }]);
    const unit = node.host.text("/etc/systemd/system/srv-vault.mount") ?? "";
    expect(unit).toContain("Requires=systemd-cryptsetup@corium\\x2dluks\\x2dvault.service\n");
    expect(node.host.text("/etc/systemd/system/corium-pods.service.d/50-corium-srv-vault.conf")).toContain(
      "After=srv-vault.mount\n",
    );
  });

  test("is created once, with the chosen UUIDs, after a power loss at any call", async () => {
    const total = await countHostCalls(vault());
    for (let at = 1; at <= total; at += 1) {
      for (const when of ["before", "during", "after"] as const) {
        const node = createNode();
        node.host.dieAt(at, when);
        const first = await provision(node).catch((thrown: unknown) => {
          if (thrown instanceof MachineDied) return ["died"];
          throw thrown;
        });
        reboot(node);
        const chosen = node.state.journal.intents().map(({ step }) => (step as { uuid?: string }).uuid);
        expect({ at, when, again: await provision(node) }).toEqual({ at, when, again: [] });
        expect({ at, when, first, slots: slotKinds(node) }).toMatchObject({ at, when, slots: ["tpm2"] });
        expect(node.host.paths("/var/lib/corium/luks")).toEqual([]);
        expect(node.luks.machine.mounts[0]?.point).toBe("/srv/vault");
        for (const uuid of chosen) expect([headerOf(node)?.uuid, headerOf(node)?.inside?.uuid]).toContain(uuid);
        expect(node.host.text("/etc/crypttab")?.match(/corium-luks-vault/g)).toHaveLength(1);
      }
    }
  }, 120_000);

  test("is not changed by a second run", async () => {
    const node = createNode();
    await provision(node);
    const before = structuredClone(headerOf(node));
    const count = node.host.calls.length;
    expect(await provision(node)).toEqual([]);
    expect(headerOf(node)).toEqual(before);
    const since = node.host.calls.slice(count).filter((call) => /luksFormat|cryptenroll|files\.write|mkfs/.test(call));
    expect(since.filter((call) => !isTpmTest(call))).toEqual([]);
  });

  test("is adopted from an earlier installation if the TPM opens it, and refused as data if not", async () => {
    const earlier = createNode();
    await provision(earlier);
    const header = structuredClone(headerOf(earlier));
    if (header === undefined) throw new Error("nothing was made");
    const again = createNode({ header });
    expect(await provision(again)).toEqual([]);
    expect(headerOf(again)).toEqual(header);
    expect(executed(again, "cryptsetup").some((call) => call.includes("luksFormat"))).toBe(false);
    expect(executed(again, "cryptsetup").filter((call) => call.includes("corium-probe"))).toHaveLength(2);
    const elsewhere = createNode({ header: structuredClone(header) });
    elsewhere.luks.tpm = "b:7";
    expect(await provision(elsewhere)).toEqual([
      expect.stringMatching(/^holds-data luks\[0\]\.device: disk \/dev\/vdb .*crypto_LUKS "corium-vault"/),
    ]);
    expect(headerOf(elsewhere)).toEqual(header);
  });

  test.each([
    ["cryptsetup", "failed to test the key"],
    ["dd", "failed to read the volume"],
    ["blkid", "failed to inspect the volume"],
  ])("is not formatted if %s fails while it is probed", async (name, message) => {
    const earlier = createNode();
    await provision(earlier);
    const header = structuredClone(headerOf(earlier));
    if (header === undefined) throw new Error("nothing was made");
    const again = createNode({ header });
    const program = again.host.programs.get(name);
    again.host.programs.set(name, (request, fake) =>
      request.argv.join(" ").includes("corium-probe") ? { exitCode: 3 } : (program?.(request, fake) ?? ""),
    );
    await expect(provision(again, vault({ wipe: true }))).rejects.toThrow(message);
    expect([headerOf(again), again.luks.open.size]).toEqual([header, 0]);
  });

  test("is refused if it opens but holds other data, unless wipe: true is set", async () => {
    const header = {
      uuid: "11111111-2222-4333-8444-555555555555",
      label: "corium-vault",
      slots: [{ kind: "tpm2" as const, opens: "a:7" }],
      inside: { type: "xfs", uuid: "x", label: "photos" },
    };
    expect(await provision(createNode({ header: structuredClone(header) }))).toEqual([
      expect.stringMatching(/^holds-data luks\[0\]\.device/),
    ]);
    const consented = createNode({ header: structuredClone(header) });
    expect(await provision(consented, vault({ wipe: true }))).toEqual([]);
    expect(headerOf(consented)?.uuid).not.toBe(header.uuid);
  });

  test("is reported as incomplete if its header is gone, even with wipe", async () => {
    const node = createNode();
    await provision(node);
    node.luks.headers.clear();
    node.luks.machine.restart();
    expect(await provision(node, vault({ wipe: true }))).toEqual([
      expect.stringMatching(
        /^own-incomplete luks\[0\]\.device: the LUKS header of volume vault \(.*was not found on disk \/dev\/vdb/,
      ),
    ]);
  });

  test("is recreated with --wipe-own, and not a second time after a reboot", async () => {
    const node = createNode();
    await provision(node);
    const before = headerOf(node)?.uuid;
    reboot(node);
    const since = node.host.clock.nowMs() + 1000;
    node.host.setNow(since);
    expect(await provision(node, vault({ wipe: true }), since)).toEqual([]);
    const recreatedUuid = headerOf(node)?.uuid;
    expect(recreatedUuid).not.toBe(before);
    reboot(node);
    expect(await provision(node, vault({ wipe: true }), since)).toEqual([]);
    expect(headerOf(node)?.uuid).toBe(recreatedUuid);
    expect(node.host.text("/etc/crypttab")?.match(/corium-luks-vault/g)).toHaveLength(1);
  });

  test("is not destroyed under another name by wipe: true alone", async () => {
    const node = createNode();
    await provision(node);
    node.luks.machine.restart();
    const refused = await provision(node, vault({ name: "other", wipe: true, mountPoint: "/srv/other" }));
    expect(refused).toEqual([expect.stringMatching(/^own-data luks\[0\]\.device/)]);
    expect(slotKinds(node)).toEqual(["tpm2"]);
  });
});

describe("a volume with a passphrase", () => {
  test("stores its key in a 0600 file without a newline, and never passes it as an argument", async () => {
    const node = createNode();
    expect(await provision(node, vault({ unlock: "passphrase", passphrase: " correct horse\n" }))).toEqual([]);
    expect(node.host.text("/var/lib/corium/luks/vault.key")).toBe("correct horse");
    expect(node.host.node("/var/lib/corium/luks/vault.key")?.mode).toBe(0o600);
    expect(headerOf(node)?.slots).toEqual([{ kind: "password", opens: "correct horse" }]);
    expect(node.host.calls.filter((call) => call.includes("horse"))).toEqual([]);
    expect(node.host.text("/etc/crypttab")).toContain(
      " /var/lib/corium/luks/vault.key luks,headless=1,nofail,token-timeout=10s\n",
    );
    expect(executed(node, "cryptsetup").find((call) => call.includes("luksFormat"))).toContain(
      "--pbkdf argon2id --pbkdf-memory 65536 --pbkdf-parallel 1 --pbkdf-force-iterations 4",
    );
  });

  test("ends up the same after a power loss at any call", async () => {
    const total = await countHostCalls(byPassphrase);
    for (let at = 1; at <= total; at += 1) {
      for (const when of ["before", "during", "after"] as const) {
        const node = createNode();
        node.host.dieAt(at, when);
        await provision(node, byPassphrase).catch((thrown: unknown) => {
          if (!(thrown instanceof MachineDied)) throw thrown;
        });
        reboot(node);
        expect({ at, when, again: await provision(node, byPassphrase) }).toEqual({ at, when, again: [] });
        expect(headerOf(node)?.slots).toEqual([{ kind: "password", opens: "correct horse" }]);
        expect(node.luks.machine.mounts[0]?.point).toBe("/srv/vault");
      }
    }
  }, 120_000);

  test("is adopted if the declared passphrase opens it, and refused as data if not", async () => {
    const earlier = createNode();
    await provision(earlier, byPassphrase);
    const header = structuredClone(headerOf(earlier));
    if (header === undefined) throw new Error("nothing was made");
    const again = createNode({ header: structuredClone(header) });
    expect(await provision(again, byPassphrase)).toEqual([]);
    expect(headerOf(again)).toEqual(header);
    const wrong = createNode({ header: structuredClone(header) });
    expect(await provision(wrong, vault({ unlock: "passphrase", passphrase: "battery staple" }))).toEqual([
      expect.stringMatching(/^holds-data/),
    ]);
  });

  test("keeps its stored passphrase if a new one does not open it", async () => {
    const node = createNode();
    await provision(node, byPassphrase);
    reboot(node);
    const [error] = await provision(node, vault({ unlock: "passphrase", passphrase: "battery staple" }));
    expect(error).toContain("the passphrase from luks[vault].passphrase does not unlock volume vault");
    expect(node.host.text("/var/lib/corium/luks/vault.key")).toBe("correct horse");
  });
});

describe("checks during planning, before anything is changed", () => {
  const refusals = (tpm: TpmFacts): string[] =>
    planStorage({
      document: makeStorageDocument({ luks: [vault()] }),
      inventory: new FakeDataVolume().inventory(),
      owned: [],
      intents: [],
      volumes: { tpm, probed: new Map() },
      uuid: () => "0",
    }).findings.map(({ severity, code, path }) => `${severity} ${code} ${path}`);

  test("refuses no TPM and TPM 1.2, and refuses BIOS or no Secure Boot unless acknowledged", () => {
    expect(refusals(trusted)).toEqual([]);
    expect(refusals({ isEfi: true, isSecureBoot: true, isAcknowledged: true })).toEqual([
      "error no-tpm2 luks[0].unlock",
    ]);
    expect(refusals({ ...trusted, versionMajor: 1 })).toEqual(["error no-tpm2 luks[0].unlock"]);
    for (const weak of [
      { ...trusted, isSecureBoot: false },
      { ...trusted, isEfi: false },
    ]) {
      expect(refusals(weak)).toEqual(["error pcr7-unmeasured luks[0].unlock"]);
      expect(refusals({ ...weak, isAcknowledged: true })).toEqual(["warning pcr7-unmeasured luks[0].unlock"]);
    }
  });

  test("does not wipe a disk for a TPM that cannot hold a key", async () => {
    const node = createNode({ header: { uuid: "f", label: "photos", slots: [{ kind: "password", opens: "x" }] } });
    node.luks.isEnrolmentBroken = true;
    expect(await provision(node, { ...vault(), wipe: true })).toEqual([
      expect.stringContaining("tpm-unusable luks[0].unlock"),
    ]);
    expect(node.luks.describe()?.label).toBe("photos");
  });

  test("refuses a foreign volume as data", async () => {
    const node = createNode({ header: { uuid: "f", label: "photos", slots: [{ kind: "password", opens: "x" }] } });
    expect(await provision(node)).toEqual([
      expect.stringMatching(/^holds-data luks\[0\]\.device: .*crypto_LUKS "photos" on the whole disk/),
    ]);
    expect(executed(node, "cryptsetup").filter((call) => !call.includes("open --readonly"))).toEqual([]);
  });
});

async function countHostCalls(spec: LuksSpec): Promise<number> {
  const node = createNode();
  await provision(node, spec);
  return node.host.calls.length;
}

describe("a passphrase that is an unfilled variable", () => {
  const unfilled = vault({ unlock: "passphrase", passphrase: "${VAULT}" });

  test("is refused before a disk is wiped", async () => {
    const node = createNode({ header: { uuid: "f", label: "photos", slots: [{ kind: "password", opens: "x" }] } });
    expect(await provision(node, { ...unfilled, wipe: true })).toEqual([
      expect.stringContaining("unfilled-passphrase luks[0].passphrase"),
    ]);
    expect(node.luks.describe()?.label).toBe("photos");
  });

  test("is refused before the format if it comes from a URL", async () => {
    const node = createNode();
    const fetched = { ...unfilled, passphraseFrom: { url: "https://secrets.example/vault" } };
    expect(await provision(node, fetched)).toEqual([expect.stringContaining("looks like an unfilled variable")]);
    expect(node.luks.describe()).toBeUndefined();
  });

  test.each(["$pass", "%PASS%"])("%s is refused in the document, and accepted as the hint says", async (passphrase) => {
    const node = createNode();
    const inline = vault({ unlock: "passphrase", passphrase });
    expect(await provision(node, inline)).toEqual([expect.stringContaining("unfilled-passphrase luks[0].passphrase")]);
    expect(node.luks.describe()).toBeUndefined();
    expect(await provision(node, { ...inline, passphraseFrom: { file: "/etc/corium/secrets/vault" } })).toEqual([]);
  });

  test.each(["${VAULT}", "$pass"])("still opens a volume that has %s", async (passphrase) => {
    const earlier = createNode();
    await provision(earlier, byPassphrase);
    const header = { uuid: "", ...headerOf(earlier), slots: [{ kind: "password", opens: passphrase }] };
    expect(await provision(createNode({ header }), vault({ unlock: "passphrase", passphrase }))).toEqual([]);
  });
});

// budget: 1800 s
/**
 * Turns encryption on in a cluster that the last release without it has created, on a real k0s. The slots are
 * substitutes (rolling-upgrade/slots.ts). Each test of a group continues from the previous one.
 */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { chooseTestK0s } from "../../sandbox/container/k0s.ts";
import { type ContainerLab, createContainerTestLab } from "../../sandbox/container/lab.ts";
import { createReplaceableCctl } from "../qemu/harness/replaceable-cctl.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { createTestSequence } from "../support/sequence.ts";
import { runCctlOrThrow, startCctl } from "./cluster-file/run.ts";
import { type SiteMachine, createSite } from "./cluster-file/site.ts";
import { type LifeSite, createLifeSite } from "./cluster-life/site.ts";
import { eventually } from "./harness/eventually.ts";
import { NEEDS_REAL_PODS } from "./harness/workload.ts";
import {
  type ContainerRelease,
  buildContainerRelease,
  buildEarlierContainerRelease,
  installSlots,
} from "./rolling-upgrade/slots.ts";
import { expectReadable, isInPlainText, setEncryption, writeSecret } from "./secret-encryption/secrets.ts";

const C1: SiteMachine = { name: "c1", number: 11, role: "controller" };
const C2: SiteMachine = { name: "c2", number: 12, role: "controller" };
const C3: SiteMachine = { name: "c3", number: 13, role: "controller" };
const DATABASE = "/var/lib/k0s/etcd/member/snap/db";

const canRun = isPrerequisiteMet(NEEDS_REAL_PODS);
let older: ContainerRelease;
let newer: ContainerRelease;
if (canRun) {
  // The releases are hard links into the build cache, so they must be on its filesystem.
  const directory = mkdtempSync(join(import.meta.dir, "../../out/secret-encryption-"));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  older = await buildEarlierContainerRelease(directory, "bd874e8a");
  newer = await buildContainerRelease(directory, "0.3.0-dev", { buildOptions: chooseTestK0s().argv });
}

/** Every machine boots the older release. The first step uses that release's cctl, and the others use this one. */
function describeUpgrade(title: string, steps: Readonly<Record<string, (site: LifeSite) => Promise<void>>>): void {
  describe(title, () => {
    if (!canRun) return Object.keys(steps).forEach((name) => testNeeding([NEEDS_REAL_PODS], name, () => undefined));
    const cctl = createReplaceableCctl(join(older.root, "usr/bin/cctl"));
    let site: LifeSite;
    beforeAll(async () => {
      const lab = await createContainerTestLab({ nodeRoot: newer.root, cctl: cctl.path });
      const boot: ContainerLab["boot"] = async (name, number) => {
        const node = lab.create(name, number);
        installSlots(node, [older, newer]);
        await node.start();
        return node;
      };
      site = createLifeSite(createSite({ ...lab, boot }));
    }, FIRST_BOOT_TIMEOUT_MS);
    afterAll(() => site.lab.close().finally(cctl.remove), FIRST_BOOT_TIMEOUT_MS);
    const next = createTestSequence(3 * FIRST_BOOT_TIMEOUT_MS);
    for (const [name, run] of Object.entries(steps))
      next(name, () => run(site).then(() => cctl.install(join(newer.root, "usr/bin/cctl"))));
  });
}

const upgrade = (site: LifeSite, name: string): Promise<string> =>
  runCctlOrThrow(site.lab.operator, ["upgrade", name, newer.bundle, "--yes"]);

async function expectRefused(site: LifeSite, argv: readonly string[], reason: string): Promise<void> {
  const { exitCode, output } = await startCctl(site.lab.operator, argv).finished;
  expect([exitCode === 0, output]).toEqual([false, expect.stringContaining(reason)]);
}

const planDowngrade = (): readonly string[] => ["upgrade", "c1", older.bundle, "--allow-downgrade", "--dry-run"];

describeUpgrade("two controllers of 0.2.1", {
  "store a Secret in plain text": async (site) => {
    Object.assign(site.file, { machines: [C1, C2], blocks: { controllers: {} } });
    await site.bootAndClaim([C1, C2]);
    await site.apply();
    await writeSecret(site.node("c1"), "old");
    await eventually("etcd to write its database", () => isInPlainText(site.node("c2"), "old", DATABASE));
  },
  "refuse encryption while one of them runs the older release": async (site) => {
    await upgrade(site, "c1");
    setEncryption(site, true);
    expect(await site.expectRefusal()).toMatch(/c2[^]*encryptSecrets/);
  },
  "encrypt the existing Secrets after the upgrade, which ends the rollback": async (site) => {
    await upgrade(site, "c2");
    expect(await site.apply()).toContain(`ENDS THE ROLLBACK to release ${older.release.version}`);
    await runCctlOrThrow(site.lab.operator, ["cluster", "defrag", "c1", "c2", "--yes"]);
    for (const name of ["c1", "c2"]) {
      const node = site.node(name);
      await expectReadable(node, ["old"]);
      expect(await isInPlainText(node, "old", DATABASE)).toBe(false);
      expect(await node.shell.must("corium bootstate get-state A")).toBe("bad");
      expect(await site.lab.operator.must(["status", name])).toContain("all Secrets are encrypted");
    }
    await expectRefused(site, ["rollback", "c1", "--yes"], "previous release");
    await expectRefused(site, planDowngrade(), "cannot read this cluster's encrypted Secrets");
  },
  "keep the older release from restoring their backup, and from joining": async (site) => {
    const { operator } = site.lab;
    await site.bootAndClaim([C3]);
    await runCctlOrThrow(operator, ["backup", "key"]);
    await runCctlOrThrow(operator, ["backup", "c1", "--file", "c1.age"]);
    await expectRefused(site, ["restore", "c3", "c1.age", "--dry-run"], "or later to restore this backup");
    site.file.machines = [C1, C2, C3];
    // Without the field, the older release accepts the document, and only the guards stop it.
    setEncryption(site, false);
    expect(await site.expectRefusal()).toContain("cannot read the cluster's encrypted Secrets");
    site.file.machines = [C1, C2];
    const token = (await operator.must(["join-token", "c1", "--role", "controller"])).trim();
    writeFileSync(join(operator.directory, "c3.yaml"), `role: controller\njoin: { token: ${token} }\n`);
    await operator.cctl(["apply", "c3", "--file", "c3.yaml", "--yes"]);
    await eventually("the first boot to refuse the token", async () =>
      (await operator.status("c3"))?.setup?.error?.join().includes("encrypted Secrets, which this release cannot read"),
    );
    await site.lab.destroy(site.node("c3"));
  },
  "decrypt the Secrets with `cctl apply`, after which a downgrade is allowed": async (site) => {
    const { operator } = site.lab;
    writeFileSync(join(operator.directory, "off.yaml"), "role: controller\nkubernetes: { encryptSecrets: false }\n");
    await runCctlOrThrow(operator, ["apply", "c1", "c2", "--file", "off.yaml", "--yes"]);
    await eventually("the downgrade to be allowed", () => operator.must(planDowngrade()));
    await eventually("etcd to write its database", () => isInPlainText(site.node("c1"), "old", DATABASE));
    await expectReadable(site.node("c2"), ["old"]);
  },
});

const OWN_FILE = "/var/lib/k0s/own-encryption.json";
const OWN_CONFIGURATION = {
  apiVersion: "apiserver.config.k8s.io/v1",
  kind: "EncryptionConfiguration",
  resources: [
    {
      resources: ["secrets", "charts.helm.k0sproject.io"],
      providers: [{ aescbc: { keys: [{ name: "own", secret: btoa("k".repeat(32)) }] } }],
    },
  ],
};

describeUpgrade("a controller of 0.2.1 whose k0s.patch names its own encryption file", {
  "encrypts a Secret with its own key": async (site) => {
    site.file.machines = [C1];
    const extraArgs = { "encryption-provider-config": OWN_FILE };
    site.file.blocks.controllers = { ha: undefined, k0s: { patch: { spec: { api: { extraArgs } } } } };
    await site.bootAndClaim([C1]);
    await site.node("c1").shell.must(`echo '${JSON.stringify(OWN_CONFIGURATION)}' >${OWN_FILE}; chmod 640 ${OWN_FILE}`);
    await site.apply();
    await writeSecret(site.node("c1"), "old");
  },
  "keeps that file after the upgrade, and refuses the field": async (site) => {
    await upgrade(site, "c1");
    await expectReadable(site.node("c1"), ["old"]);
    await writeSecret(site.node("c1"), "new");
    expect(await isInPlainText(site.node("c1"), "new")).toBe(false);
    setEncryption(site, true);
    await expect(site.apply()).rejects.toThrow("its own encryption-provider-config");
  },
});

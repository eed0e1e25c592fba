// budget: 5400 s
/**
 * Takes three controllers and a worker to the next minor version of k0s, beside a client. The slots are substitutes
 * (rolling-upgrade/slots.ts). With a real k0s, CORIUM_OLDER_K0S names a k0s of the minor version before it, and
 * CORIUM_OLDER_K0S_IMAGES that one's image bundle. Each test continues from the previous one.
 */
import { afterAll, expect } from "bun:test";
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { chooseTestK0s } from "../../sandbox/container/k0s.ts";
import { type ContainerLab, createContainerTestLab } from "../../sandbox/container/lab.ts";
import { NEXT_K0S_MINOR_EDITS } from "../qemu/harness/releases.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { createTestSequence } from "../support/sequence.ts";
import { startCctl } from "./cluster-file/run.ts";
import { CLUSTER_FILE, SITE_CONTROLLERS, SITE_WORKERS, createSite } from "./cluster-file/site.ts";
import { createLifeSite, type LifeSite } from "./cluster-life/site.ts";
import { eventually } from "./harness/eventually.ts";
import { renderOrdersManifest, whileClientRuns } from "./rolling-upgrade/client.ts";
import { buildContainerRelease, installSlots } from "./rolling-upgrade/slots.ts";

/** On a worker that has this file, the newer release's k0s does not start. */
const FAILURE_MARKER = "/var/misfit";
const FAILURE_DROP_IN = {
  "/usr/lib/systemd/system/k0sworker.service.d/99-misfit.conf": `[Service]\nRestartSec=1\nExecStartPre=/usr/bin/test ! -e ${FAILURE_MARKER}\n`,
};

const k0s = chooseTestK0s();
const { CORIUM_OLDER_K0S: olderProgram, CORIUM_OLDER_K0S_IMAGES: olderImages } = process.env;
const needs = k0s.isReal ? ["CORIUM_OLDER_K0S", ...(k0s.images === undefined ? [] : ["CORIUM_OLDER_K0S_IMAGES"])] : [];
const canRun = needs.every(isPrerequisiteMet);
let older: Awaited<ReturnType<typeof buildContainerRelease>>;
let newer: typeof older;
let lab: ContainerLab;
let site: LifeSite;

const boot: ContainerLab["boot"] = async (name, number) => {
  const node = lab.create(name, number);
  installSlots(node, [older, newer]);
  if (k0s.isReal && olderImages) {
    mkdirSync(join(node.directory, "var/lib/k0s/images"), { recursive: true });
    copyFileSync(olderImages, join(node.directory, "var/lib/k0s/images/older.tar"));
  }
  await node.start();
  return node;
};

if (canRun) {
  // The releases are hard links into the build cache, so they must be on its filesystem.
  const directory = mkdtempSync(join(import.meta.dir, "../../out/rolling-upgrade-"));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  const olderK0s = chooseTestK0s({ k0s: k0s.isReal ? olderProgram : "sim" });
  older = await buildContainerRelease(directory, "1.0.0-dev", { buildOptions: olderK0s.argv });
  newer = await buildContainerRelease(directory, "1.1.0-dev", {
    buildOptions: k0s.argv,
    files: FAILURE_DROP_IN,
    edits: k0s.isReal ? [] : NEXT_K0S_MINOR_EDITS,
  });
  lab = await createContainerTestLab({ nodeRoot: newer.root });
  afterAll(() => lab.close(), 600_000);
  site = createLifeSite(createSite({ ...lab, boot }));
}

const UPGRADE_TIMEOUT_MS = 2_700_000;
const step = canRun ? createTestSequence(UPGRADE_TIMEOUT_MS + 600_000) : testNeeding.bind(undefined, needs);
const upgrade = (...flags: readonly string[]) =>
  startCctl(lab.operator, ["upgrade", "-f", CLUSTER_FILE, newer.bundle, "--yes", ...flags], UPGRADE_TIMEOUT_MS)
    .finished;

/** Expects each node to run its release with that release's k0s, and to take pods. */
async function expectReleases(controllers: typeof older, worker: typeof older): Promise<void> {
  for (const { name, role } of site.file.machines) {
    const { version, k0sVersion } = (role === "worker" ? worker : controllers).release;
    const status = await lab.operator.status(name);
    const running = (await site.node(name).shell.must("k0s version")).trim();
    expect([name, status?.upgrade?.running.version, running]).toEqual([name, version, k0sVersion]);
  }
  await eventually("every machine to be healthy", () => lab.operator.must(["status", "-f", CLUSTER_FILE]));
  expect(await site.node("c1").kubectl(["get", "nodes"])).not.toContain("SchedulingDisabled");
}

step("three controllers and a worker run the older k0s", async () => {
  site.file.machines = [...SITE_CONTROLLERS, ...SITE_WORKERS.slice(0, 1)];
  const manifests = [{ name: "shop", files: [{ name: "orders.yaml", content: renderOrdersManifest("w1") }] }];
  site.file.blocks = k0s.isReal ? { all: { volumes: {}, backup: { enabled: false } }, controllers: { manifests } } : {};
  await site.bootAndClaim(site.file.machines);
  await site.apply();
  await expectReleases(older, older);
});

step("the next minor version needs consent", async () => {
  const { exitCode, output } = await upgrade();
  expect([exitCode, output]).toEqual([1, expect.stringContaining("--kubernetes")]);
  await expectReleases(older, older);
});

step("a failed trial on the worker stops the rollout, and the cluster still takes writes", async () => {
  await site.node("w1").shell.must(`touch ${FAILURE_MARKER}`);
  const { exitCode, output } = await whileClientRuns(site, () => upgrade("--kubernetes"));
  expect([exitCode, output]).toEqual([1, expect.stringMatching(/w1 \S+: failed and rolled back to the old release/)]);
  await expectReleases(newer, older);
  const written = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "after-the-failure" } };
  await site.node("c2").kubectl(["apply", "-f", "-"], JSON.stringify(written));
});

step("the same command finishes once the cause is fixed", async () => {
  await site.node("w1").shell.must(`rm ${FAILURE_MARKER}`);
  const { exitCode } = await whileClientRuns(site, () => upgrade("--kubernetes", "--retry-failed"));
  expect(exitCode).toBe(0);
  await expectReleases(newer, newer);
});

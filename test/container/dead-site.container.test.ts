// budget: 5400 s
// needs: S3 server
/**
 * Destroys every machine of a site that runs PostgreSQL on a real k0s, and brings it back with one command. The image
 * docker.io/library/postgres:15 must be beside the lab's image bundle, as postgres-image.tar. Each group has a cluster of its
 * own; select one with `bun test -t TITLE`.
 */
import { expect } from "bun:test";
import { readFileSync, readdirSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { NEEDS_POSTGRES } from "../runner/needs.ts";
import type { SeaweedFs } from "../s3/seaweedfs.ts";
import { startRelay } from "../support/relay.ts";
import { readClaimReplies } from "./cluster-file/life-cycle.ts";
import { runCctlOnTerminal, runCctlOrThrow } from "./cluster-file/run.ts";
import { CLUSTER_APPLY, CLUSTER_FILE, KUBECONFIG_FILE, SITE_CONTROLLERS, SITE_WORKERS } from "./cluster-file/site.ts";
import { describeRealLifeNeeding } from "./cluster-life/describe-life.ts";
import { FIREWALL, type LifeSite } from "./cluster-life/site.ts";
import { downloadNewestBackup, prepareBackupBlock, startBucket } from "./dead-site/bucket.ts";
import {
  expectRowsKept,
  POSTGRES_BUNDLE,
  preparePostgresBundle,
  queryDatabase,
  readCommittedRows,
  renderPostgresManifest,
} from "./dead-site/postgres.ts";

const SLOW_LINK_BYTES_PER_SECOND = 10e6 / 8;
const SAFE_PLACE = ["operator-ca.key", "operator-ca.pem", "backups.key"];

const describeSite = describeRealLifeNeeding([NEEDS_POSTGRES, "S3 server"]);
let bucket: SeaweedFs;

const getController = (site: LifeSite) => site.node(site.file.machines[0]?.name ?? "");
const getDatabase = (site: LifeSite, node: string) => ({
  controller: getController(site),
  workload: `deployment/db-${node}`,
});
const listNames = (site: LifeSite): readonly string[] => site.file.machines.map(({ name }) => name);

interface SiteOptions {
  readonly uploadBytesPerSecond?: number;
  readonly isTiedToNode?: boolean;
}

async function openSite(
  site: LifeSite,
  { uploadBytesPerSecond, isTiedToNode = true }: SiteOptions = {},
): Promise<void> {
  const { lab, file } = site;
  [bucket] = await Promise.all([startBucket(), site.bootAndClaim(file.machines)]);
  const link = await startRelay(
    { host: "127.0.0.1", port: 0 },
    { host: "127.0.0.1", port: bucket.httpPort },
    uploadBytesPerSecond,
  );
  lab.onClose(() => Promise.all([link.close(), bucket.stop()]));
  const images = [preparePostgresBundle(lab.operator)];
  // A bucket alone must be enough to bring every row back.
  const { s3, schedule } = await prepareBackupBlock(lab.operator, (link.address() as AddressInfo).port);
  const backup = { s3, schedule };
  const files = listNames(site).map((name) => ({
    name: `${name}.yaml`,
    content: renderPostgresManifest(name, { isTiedToNode }),
  }));
  file.blocks = {
    all: { ...file.blocks.all, volumes: {}, images, backup },
    controllers: { ...file.blocks.controllers, manifests: [{ name: "shop", files }] },
  };
  expect(await site.apply()).toContain("image bundle postgres uploaded");
}

/** Backs the site up under load, and puts blank machines in the place of all. Then `restore` must bring every row back. */
async function expectSiteRestored(
  site: LifeSite,
  restore: () => Promise<unknown>,
  afterLoss?: () => Promise<void>,
): Promise<void> {
  const names = listNames(site);
  const rows = await Promise.all(
    names.map(async (name) => [name, await readCommittedRows(getDatabase(site, name))] as const),
  );
  await runCctlOrThrow(site.lab.operator, ["backup", "run", "-f", CLUSTER_FILE]);
  await Promise.all(names.map((name) => site.lab.destroy(site.node(name))));
  await afterLoss?.();
  await site.bootAndClaim(site.file.machines);
  const startedMs = performance.now();
  await restore();
  process.stdout.write(`the restore took ${Math.round((performance.now() - startedMs) / 1000)} s\n`);
  for (const [name, committed] of rows) await expectRowsKept(getDatabase(site, name), committed);
}

async function restoreWithOneCommand(site: LifeSite): Promise<void> {
  const replies = [{ prompt: /Restore cluster demo to its state at .* powered off\? \[y\/N\]/, keys: "y\n" }];
  const { exitCode, output, unused } = await runCctlOnTerminal(
    site.lab.operator,
    [...CLUSTER_APPLY, "--restore"],
    replies,
  );
  expect([exitCode, unused, output.match(/plan for cluster/g)?.length]).toEqual([0, [], 1]);
  for (const name of listNames(site)) expect(output).toContain(`default/db-${name}: will be restored from the copy of`);
  expect(output).toMatch(/the workload is running[^]*in service, healthy, and match/);
  const kubeconfig = readFileSync(join(site.lab.operator.directory, KUBECONFIG_FILE), "utf8");
  const listed = await getController(site).shell.must(
    `k0s kubectl --kubeconfig /dev/stdin get nodes <<'END'\n${kubeconfig}\nEND`,
  );
  expect(listed.match(/ Ready /g)).toHaveLength(site.file.machines.length);
}

/** These are the steps without `--restore`, for their time. `restore` cannot finish while the other machines are missing. */
async function restoreStepByStep(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  const file = await downloadNewestBackup(bucket, join(operator.directory, "shop.age"));
  const { manifest } = JSON.parse(await operator.must(["backup", "check", file, "--output", "json"]));
  const [origin, others] = [manifest.hostname, listNames(site).filter((name) => name !== manifest.hostname)];
  for (const name of listNames(site)) await runCctlOrThrow(operator, ["images", "push", name, POSTGRES_BUNDLE]);
  await runCctlOrThrow(operator, ["restore", origin, file, "--dry-run"]);
  const confirmed = ["--powered-off", listNames(site).join(","), "--yes"];
  await operator.cctl(
    ["restore", origin, file, ...confirmed, ...(others.length === 0 ? [] : ["--timeout", "1s"])],
    600_000,
  );
  await site.apply(...(others.length === 0 ? [] : ["--replace", others.join(",")]));
}

describeSite("a single node behind a slow link", (step) => {
  step("runs PostgreSQL after one command", async (site) => {
    site.file.machines = [{ name: "s1", number: 11, role: "single" }];
    await openSite(site, { uploadBytesPerSecond: SLOW_LINK_BYTES_PER_SECOND });
  });
  step("comes back with one command", (site) => expectSiteRestored(site, () => restoreWithOneCommand(site)));
  step("comes back step by step", (site) => expectSiteRestored(site, () => restoreStepByStep(site)));
  step("comes back from a new laptop, with only the files from the safe place", (site) =>
    expectSiteRestored(
      site,
      () => restoreWithOneCommand(site),
      async () => {
        const { operator } = site.lab;
        const store = join(operator.directory, "store");
        for (const name of readdirSync(store).filter((each) => !SAFE_PLACE.includes(each)))
          rmSync(join(store, name), { recursive: true });
        rmSync(join(operator.directory, KUBECONFIG_FILE));
        await operator.must(["pki", "issue", "--name", "tester"]);
      },
    ),
  );
});

describeSite("a site that has rehearsed its restore", (step) => {
  const SPARE = { number: 31, address: "10.0.2.31" };
  const backUp = (site: LifeSite) => runCctlOrThrow(site.lab.operator, ["backup", "run", "-f", CLUSTER_FILE]);
  const getSpareDatabase = (site: LifeSite) => ({ ...getDatabase(site, "s1"), controller: site.node("spare") });

  step("rehearses on an unclaimed spare with one command", async (site) => {
    site.file.machines = [{ name: "s1", number: 11, role: "single" }];
    await openSite(site, { isTiedToNode: false });
    const rows = await readCommittedRows(getDatabase(site, "s1"));
    await backUp(site);
    const claim = await readClaimReplies(await site.boot("spare", SPARE.number));
    const { exitCode, output, unused } = await runCctlOnTerminal(
      site.lab.operator,
      ["cluster", "apply", "-f", CLUSTER_FILE, "--restore", "--rehearse", SPARE.address],
      [...claim, { prompt: /Rehearse restoring cluster demo .*\[y\/N\]/, keys: "y\n" }],
    );
    expect([exitCode, unused, output]).toEqual([0, [], expect.stringContaining("rehearsal passed")]);
    await expectRowsKept(getSpareDatabase(site), rows);
  });

  step("comes back on that spare with the rows of its last backup", async (site) => {
    const { operator } = site.lab;
    // The rehearsal's database has written rows of its own under the same numbers, which must not come back.
    const rehearsed = await readCommittedRows(getSpareDatabase(site));
    await runCctlOrThrow(operator, [
      "reset",
      SPARE.address,
      "--destroy-cluster",
      "--keep-claim",
      "--confirm",
      "rehearsal",
    ]);
    const original = getDatabase(site, "s1");
    await queryDatabase(original, `SELECT max(id) FROM orders HAVING max(id) > ${rehearsed.last}`);
    const rows = await readCommittedRows(original);
    await backUp(site);
    await site.lab.destroy(site.node("s1"));
    site.edit("s1", { number: SPARE.number });
    await site.apply("--restore", "--powered-off", "s1");
    await expectRowsKept(getSpareDatabase(site), rows);
  });
});

describeSite("three controllers and a worker", (step) => {
  step("run PostgreSQL on each machine", async (site) => {
    site.file.machines = [...SITE_CONTROLLERS, ...SITE_WORKERS.slice(0, 1)];
    site.file.blocks = { all: { firewall: FIREWALL } };
    await openSite(site);
  });
  step("come back with one command", (site) => expectSiteRestored(site, () => restoreWithOneCommand(site)));
  step("come back step by step", (site) => expectSiteRestored(site, () => restoreStepByStep(site)));
});

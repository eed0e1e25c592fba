// budget: 3600 s
// needs: S3 server
/**
 * Updates an application with PostgreSQL on a real k0s, offline, and goes back with its data. The database is on the
 * worker. The image docker.io/library/postgres:15 must be beside the lab's image bundle, as postgres-image.tar.
 */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { NEEDS_POSTGRES } from "../runner/needs.ts";
import { TEST_S3_CREDENTIALS } from "../support/s3-server.ts";
import { CONTROLLER, MIGRATION_ERROR, SHOP } from "./application-update/chart.ts";
import { type BucketLink, cutPowerDuringTransfer, startBucketLink } from "./application-update/power-loss.ts";
import {
  addData,
  CLAIM_NODES,
  countMigrationRuns,
  DATABASE_CLAIM,
  DATABASE_PASSWORD,
  expectShop,
  listCopies,
  MAIL_TOKEN,
  prepareShop,
  readFiles,
  readRunningVersion,
  type Shop,
  type ShopData,
  type ShopSettings,
  UPLOADS_CLAIM,
} from "./application-update/shop.ts";
import { type CctlRun, runCctlOrThrow, startCctl } from "./cluster-file/run.ts";
import { CLUSTER_FILE } from "./cluster-file/site.ts";
import { describeRealLifeNeeding } from "./cluster-life/describe-life.ts";
import { expectRowsKept, readRowsDigest } from "./dead-site/postgres.ts";
import { eventually } from "./harness/eventually.ts";

const CLAIMS = [DATABASE_CLAIM, UPLOADS_CLAIM] as const;
const WITH_DATA = ["--rollback-data", SHOP];
const SHORT_ID_LENGTH = 8;

let link: BucketLink;
let shop: Shop;
/** Each case applies these settings with its own edits, so that a failed case leaves nothing in the file. */
let usual: ShopSettings = {
  version: "2.0.0",
  uploadsSize: "1Gi",
  volumeBackup: {},
  hasMailStack: true,
};

const startApply = (edits: Partial<ShopSettings>, ...flags: readonly string[]): Promise<CctlRun> =>
  shop.startApply({ ...usual, ...edits }, "--yes", ...flags);

/** Returns cctl's output, or throws with it if cctl ends in another way. */
async function expectExit(run: CctlRun, expected: number): Promise<string> {
  const { exitCode, output } = await run.finished;
  if (exitCode !== expected) throw new Error(`cctl exited with ${exitCode} instead of ${expected}:\n${output}`);
  return output;
}

const apply = async (edits: Partial<ShopSettings>, ...flags: readonly string[]): Promise<string> =>
  expectExit(await startApply(edits, ...flags), 0);

const planWithoutCopyFirst = async (edits: Partial<ShopSettings>): Promise<string> =>
  expectExit(await shop.startApply({ ...usual, ...edits }, "--dry-run", "--no-backup"), 0);

/** Expects a line that has both the claim and the pattern, in either order. */
function expectLine(output: string, claim: string, pattern: string): void {
  expect(output).toMatch(new RegExp(`^(?=.*${claim}).*${pattern}`, "m"));
}

/** Returns the command that restores the oldest copy that is not among `earlier`. */
async function buildRestoreOfFirstNewCopy(
  claim: keyof typeof CLAIM_NODES,
  earlier: readonly string[],
): Promise<readonly string[]> {
  const copy = (await listCopies(shop, claim)).findLast((id) => !earlier.includes(id));
  if (copy === undefined) throw new Error(`${claim} has no new copy`);
  return ["volume", "restore", CLAIM_NODES[claim], claim, "--snapshot", copy, "--yes"];
}

describeRealLifeNeeding([NEEDS_POSTGRES, "S3 server"])("an application with a database", (step, sideStep) => {
  const outputs = { version1: "", version2: "", version3: "", rollback: "" };
  let beforeVersion3: ShopData;
  let afterVersion3: ShopData;
  let copiesBeforeRollback: readonly string[];

  step("is installed in version 1", async (site) => {
    link = await startBucketLink(site.lab);
    shop = await prepareShop(site, link.port);
    outputs.version1 = await apply({ version: "1.0.0" });
    expect(await readRunningVersion(shop)).toBe("1.0.0");
  });

  sideStep("has a plan that reports no copy, with --no-backup", async () => {
    const plan = await planWithoutCopyFirst({ version: "2.0.0" });
    for (const claim of CLAIMS) expectLine(plan, claim, "no copy");
  });

  step("ships version 2 with one command", async () => {
    const data = await addData(shop);
    outputs.version2 = await apply({ version: "2.0.0" });
    await expectShop(shop, "2.0.0", data);
  });

  sideStep("has run the migration of version 2 once", async () => {
    expect(await countMigrationRuns(shop, "2.0.0")).toBe(1);
  });

  sideStep("was copied first on both machines, as the plan and the result say", async () => {
    expect(outputs.version2).toContain(`copy the volumes of ${SHOP}`);
    for (const claim of CLAIMS) {
      const copies = await listCopies(shop, claim);
      expect([claim, copies.length]).toEqual([claim, 1]);
      expectLine(outputs.version2, claim, copies[0]?.slice(0, SHORT_ID_LENGTH) ?? "");
    }
  });

  sideStep("gets secrets that are neither in the cluster file nor in cctl's output", async (site) => {
    const readSecret = async (namespace: string, name: string, key: string): Promise<string> =>
      atob(await shop.kubectl("get", "secret", "-n", namespace, name, "-o", `jsonpath={.data.${key}}`));
    expect(await readSecret(SHOP, "db", "password")).toBe(DATABASE_PASSWORD);
    expect(await readSecret("default", "mail", "token")).toBe(MAIL_TOKEN);
    const file = readFileSync(join(site.lab.operator.directory, CLUSTER_FILE), "utf8");
    for (const secret of [DATABASE_PASSWORD, MAIL_TOKEN, TEST_S3_CREDENTIALS.secret])
      for (const text of [file, outputs.version1, outputs.version2]) expect(text).not.toContain(secret);
  });

  sideStep("has a plan that gives the age of each copy, with --no-backup", async () => {
    const plan = await planWithoutCopyFirst({ version: "3.0.0" });
    for (const claim of CLAIMS) expectLine(plan, claim, "last copy.*\\d");
    expect(plan).not.toContain("copy the volumes of");
  });

  step("fails in version 3, whose migration has changed the rows by then", async () => {
    beforeVersion3 = await addData(shop);
    outputs.version3 = await expectExit(await startApply({ version: "3.0.0" }), 1);
    expect(await readRowsDigest(shop.database, beforeVersion3.rows.last)).not.toBe(beforeVersion3.rows.digest);
    afterVersion3 = await addData(shop);
    copiesBeforeRollback = await listCopies(shop, UPLOADS_CLAIM);
  });

  sideStep("shows the migration's log, and the way back with the data", async () => {
    expect(outputs.version3).toContain(MIGRATION_ERROR);
    expect(outputs.version3).toContain(WITH_DATA.join(" "));
  });

  sideStep("has run that migration once, even after the same command has run again", async () => {
    await expectExit(await startApply({ version: "3.0.0" }), 1);
    expect(await countMigrationRuns(shop, "3.0.0")).toBe(1);
  });

  sideStep("is back in version 2 with the earlier rows and files after one command", async () => {
    outputs.rollback = await apply({ version: "2.0.0" }, ...WITH_DATA);
    await expectShop(shop, "2.0.0", beforeVersion3);
    expect(await countMigrationRuns(shop, "3.0.0")).toBe(0);
    expect(outputs.rollback).toMatch(/changes since .+ are lost/);
    expect(outputs.rollback).toMatch(
      /stopping the pods of shop[^]*copying [^]*restoring [^]*starting the pods of shop/,
    );
  });

  sideStep("gets the files that going back discarded from volume restore --stop-pods", async ({ lab }) => {
    const restore = await buildRestoreOfFirstNewCopy(UPLOADS_CLAIM, copiesBeforeRollback);
    const { files } = await addData(shop);
    await expect(runCctlOrThrow(lab.operator, restore)).rejects.toThrow("--stop-pods");
    expect(await readFiles(shop)).toBe(files);
    await runCctlOrThrow(lab.operator, [...restore, "--stop-pods"]);
    expect(await readFiles(shop)).toBe(afterVersion3.files);
  });

  sideStep("loses a stack only if --prune names it", async () => {
    const findSecret = () => shop.kubectl("get", "secret", "mail", "-n", "default", "--ignore-not-found", "-o", "name");
    expect(await expectExit(await startApply({ hasMailStack: false }), 1)).toContain("--prune mail");
    expect(await findSecret()).toBe("secret/mail");
    await apply({ hasMailStack: false }, "--prune", "mail");
    usual = { ...usual, hasMailStack: false };
    await eventually("the Secret to be deleted", async () => (await findSecret()) === "");
  });

  sideStep("gets a larger claim", async () => {
    const data = await addData(shop);
    await apply({ uploadsSize: "5Gi", volumeBackup: undefined });
    usual = { ...usual, uploadsSize: "5Gi" };
    const size = "jsonpath={.spec.resources.requests.storage}";
    expect(await shop.kubectl("get", "pvc", "-n", SHOP, "uploads", "-o", size)).toBe("5Gi");
    await expectShop(shop, "2.0.0", data);
  });

  sideStep("loses no file when version 4 renames a claim on a site without backups", async ({ lab }) => {
    const data = await addData(shop);
    const output = await apply({ version: "4.0.0", volumeBackup: undefined });
    const listing = startCctl(lab.operator, ["volume", "list", CONTROLLER]);
    await listing.finished;
    await expectShop(shop, "4.0.0", { ...data, files: "files:" });
    await apply({ version: "2.0.0", volumeBackup: undefined });
    await expectShop(shop, "2.0.0", data);
    for (const text of [output, await expectExit(listing, 0)]) expectLine(text, UPLOADS_CLAIM, "(?:kept|keeps)");
  });

  let beforeCuts: ShopData;

  step("turns its backups on again", async () => {
    await apply({ version: "2.0.0" });
    beforeCuts = await addData(shop);
  });

  step("does not change if the worker loses power during the copy, and then ships with the same command", async () => {
    const run = await startApply({ version: "2.1.0" });
    await cutPowerDuringTransfer(shop, link, run, { method: "PUT" });
    await expectExit(run, 1);
    await expectShop(shop, "2.0.0", beforeCuts);
    expect(await countMigrationRuns(shop, "2.1.0")).toBe(0);

    await apply({ version: "2.1.0" });
    expect(await readRunningVersion(shop)).toBe("2.1.0");
  });

  sideStep("has run the migration of the interrupted change once", async () => {
    expect(await countMigrationRuns(shop, "2.1.0")).toBe(1);
  });

  step("goes back with the same command after the worker has lost power on the way", async ({ lab }) => {
    const today = await addData(shop);
    const earlierCopies = await listCopies(shop, DATABASE_CLAIM);
    const run = await startApply({ version: "2.0.0" }, ...WITH_DATA);
    await cutPowerDuringTransfer(shop, link, run, { method: "GET", after: `restoring ${DATABASE_CLAIM}` });
    await expectExit(run, 1);

    await apply({ version: "2.0.0" }, ...WITH_DATA);
    await expectShop(shop, "2.0.0", beforeCuts);
    expect(await countMigrationRuns(shop, "2.1.0")).toBe(0);

    // The interrupted run copied the rows that going back has discarded.
    await runCctlOrThrow(lab.operator, [
      ...(await buildRestoreOfFirstNewCopy(DATABASE_CLAIM, earlierCopies)),
      "--stop-pods",
    ]);
    await expectRowsKept(shop.database, today.rows);
  });
});

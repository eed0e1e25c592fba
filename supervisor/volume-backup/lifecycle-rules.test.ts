/** Tests what a bucket's lifecycle rule does to backups and restores. restic/parse.test.ts has restic's own errors. */
import { expect, onTestFinished, test } from "bun:test";
import { readFileSync } from "node:fs";
import { nodePaths } from "../../lib/core/paths.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { createFakeResticNode, FAKE_DESTINATION, FAKE_VOLUME } from "../../test/support/fake-restic.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { startFakeS3Server, TEST_S3_CREDENTIALS } from "../../test/support/s3-server.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { executeMachineRestore, planMachineRestore } from "../volume-restore/whole-machine.ts";
import { openVolumeDestination } from "./destination.ts";
import { readRepositoryIdentity, readVolumeBackupRecord } from "./records.ts";
import { planVolumeTask, runVolumeTask } from "./run-task.ts";

const ARCHIVED = readFileSync(`${import.meta.dir}/../../restic/testdata/archived-restore-0.18.stderr.txt`, "utf8");

async function createNode(endpoint?: string) {
  const node = await createFakeResticNode();
  const readDocument = () => unwrap(planVolumeTask(node.state)).document;
  const { id: accessKeyId, secret: secretAccessKey } = TEST_S3_CREDENTIALS;
  const s3 = { endpoint, bucket: "shop", accessKeyId, secretAccessKey };
  const backup = { enabled: true, recipients: readDocument().backup?.recipients, s3, volumes: { consistency: "live" } };
  if (endpoint !== undefined) recordBaseline(node.state, JSON.stringify({ role: "single", volumes: {}, backup }));
  return {
    ...node,
    document: readDocument(),
    ports: { host: node.host, state: node.state, paths: nodePaths(), openBucket: openS3Bucket },
  };
}

async function backUpToBucket() {
  const s3 = startFakeS3Server();
  onTestFinished(s3.close);
  const node = await createNode(s3.endpoint);
  expect(await node.backUp()).toMatchObject({ ok: true });
  const put = (file: string, storageClass = "STANDARD"): void => {
    const key = `volumes/corium/restic-${readRepositoryIdentity(node.state)?.name}/${file}`;
    s3.objects.set(key, Buffer.of(1));
    s3.storageClasses.set(key, storageClass);
  };
  return { ...node, s3, put };
}

test("a run copies the volumes and then fails if some data is archived, but not if it is merely cold", async () => {
  const { backUp, put, listSnapshots } = await backUpToBucket();
  put("config");
  put("data/00/a");
  put("data/00/b", "ARCHIVE");
  expect(await backUp()).toMatchObject({ ok: true });
  put("data/00/b", "GLACIER");
  expect(await backUp()).toMatchObject({
    error: { code: "archived", cause: { hint: expect.stringContaining("lifecycle rule") } },
  });
  expect(listSnapshots()).toHaveLength(3);
});

test("a check does not record archived data as damage", async () => {
  const { ports, state, put, listSnapshots } = await backUpToBucket();
  put(`snapshots/${listSnapshots()[0]?.id}`);
  put("data/00/a", "GLACIER");
  const checked = await runVolumeTask({ ...ports, signal: new AbortController().signal }, { task: "check", id: "1" });
  expect(checked).toMatchObject({ error: { code: "archived" } });
  expect(readVolumeBackupRecord(state, unwrap(planVolumeTask(state)).location).damage).toBeUndefined();
});

test("a run names the lifecycle rule if the repository's config has expired", async () => {
  const { backUp, put } = await backUpToBucket();
  put("snapshots/a");
  expect(await backUp()).toMatchObject({ error: { code: "damaged", hint: expect.stringContaining("lifecycle rule") } });
});

test.each(["snapshots", "restore"])(
  "--volume-data readable takes no older copy if restic %s meets an archived object",
  async (command) => {
    const node = await createNode();
    const { host, ports, document, passwords } = node;
    const path = `${FAKE_VOLUME}2`;
    node.addCopy("a", ["sequence=1"], { sequence: 1 }, path);
    node.addCopy("b", ["sequence=2"], { sequence: 2 }, path);
    for (const program of ["rm", "rmdir"]) host.programs.set(program, () => "");
    const restic = host.programs.get("restic")!;
    host.programs.set("restic", (request, ...rest) =>
      request.argv.includes(command) && request.argv[1]?.endsWith("b") === true
        ? { exitCode: 1, stderr: ARCHIVED }
        : restic(request, ...rest),
    );
    const scope = { cluster: "corium", nodes: ["n1"], otherNodes: [], volumes: [path] };
    const request = { document, scope, mode: "readable", passwords: passwords(), stage: "first-boot" } as const;
    const plan = await planMachineRestore(ports, request);
    const result = plan.ok ? await executeMachineRestore(ports, request, plan.value, () => undefined) : plan;
    expect(result).toMatchObject({ error: { cause: { code: "archived" } } });
  },
);

test("a restore names the lifecycle rule if the newest repository's password file has expired", async () => {
  const node = await createNode();
  const path = `${FAKE_VOLUME}2`;
  node.addCopy("a", ["sequence=1"], { sequence: 1 }, path);
  node.addCopy("b", ["sequence=2"], { sequence: 2 }, path);
  node.host.drop(`${FAKE_DESTINATION}/password-n1-bbbbbbbbbbbb.age`);
  const scope = { cluster: "corium", nodes: ["n1"], otherNodes: [], volumes: [path] };
  const request = { document: node.document, scope, passwords: node.passwords(), stage: "first-boot" } as const;
  expect(await planMachineRestore(node.ports, { ...request, mode: "all" })).toMatchObject({
    error: { cause: { hint: expect.stringContaining("lifecycle rule") } },
  });
  expect(unwrap(await planMachineRestore(node.ports, { ...request, mode: "readable" })).warnings).toContainEqual(
    expect.stringContaining("its password file is missing"),
  );
});

test("restic gets the region of an AWS endpoint", async () => {
  const { ports, document } = await createNode("https://s3.eu-central-1.amazonaws.com");
  expect(unwrap(await openVolumeDestination(ports, document)).options).toContain("s3.region=eu-central-1");
});

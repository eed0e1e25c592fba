import { describe, expect, test } from "bun:test";
import type { BackupSummary } from "../../../api/restore.ts";
import { computeClusterId } from "../../../lib/archive/cluster-id.ts";
import { formatBackupFileName } from "../../../lib/archive/names.ts";
import { streamFromChunks } from "../../../lib/archive/stream.ts";
import { PENDING_IMAGES_DIRECTORY } from "../../../lib/core/paths.ts";
import { ok } from "../../../lib/core/result.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { imageBundlePath } from "../../../lib/images/bundle.ts";
import { fakeImageBundlePrograms, sampleImageBundle } from "../../../test/support/fake-images.ts";
import {
  createFakeBootstrapServices,
  powerOnFirstBootMachine,
  readFakeBootstrapStatus,
} from "../../../test/support/first-boot.ts";
import { CONTROLLER, SINGLE, THREE_CONTROLLERS, createMachine } from "../../../test/support/restore-machine.ts";
import {
  SAMPLE_CLUSTER_CA,
  SQLITE_DATASTORE_PATH,
  createDecryptedBackup,
  uploadAndRestoreBackup,
} from "../../../test/support/restoring.ts";
import { SAMPLE_BACKUP_FACTS } from "../../../test/support/sample-backup.ts";
import { overlayPrivateKeyPath } from "../../../wireguard/render.ts";
import { runBootstrap } from "../../first-boot/bootstrap.ts";
import { readAwaitedRestore } from "../../restore/datastore/awaited.ts";

const MANIFEST = { ...SAMPLE_BACKUP_FACTS, cluster: { name: "shop", id: computeClusterId(SAMPLE_CLUSTER_CA) } };
const NAME = formatBackupFileName("n1", MANIFEST.cluster.id, MANIFEST.at);

async function createAwaitingMachine(document = SINGLE, content = {}) {
  const machine = await createMachine();
  const { api, host, of } = machine;
  const plain = await createDecryptedBackup({}, { document, ...content });
  const prepare = (query = "", manifest: Partial<BackupSummary> = {}, changes = {}) => {
    const backup = { name: NAME, sha256: sha256Of(plain), manifest: { ...MANIFEST, ...manifest }, document };
    return api.call("POST", `/v1/restore/prepare${query}`, { json: { document, backup, ...changes } });
  };
  /** Runs the first boot, and calls `whileWaiting` in its first wait. Returns what it has waited for. */
  async function boot(whileWaiting: () => Promise<unknown>, exitCode = 0): Promise<string | undefined> {
    const stop = new AbortController();
    const services = createFakeBootstrapServices(of, { signal: stop.signal });
    let waitedFor: string | undefined;
    const sleep: typeof host.clock.sleep = async (...args) => {
      await services.reporter.flush();
      const status = readFakeBootstrapStatus(of);
      if (status?.state !== "waiting") return host.clock.sleep(...args);
      if (waitedFor !== undefined) return stop.abort();
      [waitedFor, api.bootstrap] = [status.message, "waiting"];
      await whileWaiting();
      api.bootstrap = "idle";
    };
    expect(await runBootstrap({ ...services, host: { ...services.host, clock: { ...host.clock, sleep } } })).toBe(
      exitCode,
    );
    return waitedFor;
  }
  const sendDocument = async (headers = {}) =>
    expect((await api.call("POST", "/v1/config", { json: { document }, headers })).status).toBe(200);
  const upload = async () => expect((await uploadAndRestoreBackup(api, plain)).status).toBe(202);
  return { ...machine, plain, prepare, boot, sendDocument, upload };
}

describe("a first boot that was told to restore", () => {
  test("waits for that backup, takes no other, and restores it", async () => {
    const { api, host, state, prepare, boot, sendDocument, upload } = await createAwaitingMachine();
    await prepare();
    await sendDocument();
    const ports = api.services;
    const waitedFor = await boot(async () => {
      const setup = {
        isLive: false,
        state: "waiting",
        macAddresses: [],
        message: "waiting for the upload of the backup to restore",
      } as const;
      expect(await readAwaitedRestore(ports, setup)).toEqual({
        backup: NAME,
        clusterID: MANIFEST.cluster.id,
        isUploadDue: true,
      });
      const other = await uploadAndRestoreBackup(
        api,
        await createDecryptedBackup({ hostname: "n2" }, { document: SINGLE }),
      );
      expect([other.status, state.operations.list()]).toEqual([409, []]);
      await upload();
      expect(await readAwaitedRestore(ports, setup)).not.toHaveProperty("isUploadDue");
    });
    expect(waitedFor).toContain("the backup");
    expect(host.text(SQLITE_DATASTORE_PATH)).toBe("as in the backup");
    expect(await readAwaitedRestore(ports, undefined)).toMatchObject({ backup: NAME });
  });

  test("restores a backup of an earlier minor version only with the consent", async () => {
    const { api, host, boot, sendDocument } = await createAwaitingMachine();
    const k0sVersion = "v1.35.8+k0s.0";
    const plain = await createDecryptedBackup({ k0sVersion }, { document: SINGLE });
    const backup = { name: NAME, sha256: sha256Of(plain), manifest: { ...MANIFEST, k0sVersion }, document: SINGLE };
    const request = { json: { document: SINGLE, backup }, headers: { "Corium-Kubernetes": "next-minor" } };
    expect((await api.call("POST", "/v1/restore/prepare", request)).json).toMatchObject({ k0s: { from: k0sVersion } });
    await sendDocument();
    await boot(async () => {
      expect((await uploadAndRestoreBackup(api, plain)).json).toMatchObject({ reason: "k0s-minor" });
      await uploadAndRestoreBackup(api, plain, { consent: "next-minor" });
    });
    expect(host.text(SQLITE_DATASTORE_PATH)).toBe("as in the backup");
  });

  test("takes a value of the backup that a newer rule refuses", async () => {
    const document = `${SINGLE}firewall:\n`;
    const { api, host, prepare, boot, sendDocument, upload } = await createAwaitingMachine(document);
    await prepare();
    expect((await api.call("POST", "/v1/config", { json: { document } })).status).toBe(400);
    await sendDocument({ "Corium-Earlier-Values": "accept" });
    await boot(upload);
    expect(host.text(SQLITE_DATASTORE_PATH)).toBe("as in the backup");
  });

  test("waits again after a power loss has taken the upload's key", async () => {
    const { of, host, prepare, boot, sendDocument, upload, api } = await createAwaitingMachine();
    await prepare();
    await sendDocument();
    api.bootstrap = "waiting";
    await upload();
    host.sync();
    powerOnFirstBootMachine(of);
    expect(await boot(upload)).toContain("the backup");
    expect(host.text(SQLITE_DATASTORE_PATH)).toBe("as in the backup");
  });

  test("keeps the overlay key that the new peers already know", async () => {
    const document = `${SINGLE}wireguard: [{ name: wg0, address: 10.9.0.1/24, generateKey: true }]\n`;
    const path = overlayPrivateKeyPath("wg0");
    const files = [{ path, mode: 0o600, content: Buffer.from(Buffer.alloc(32, 1).toString("base64")) }];
    const { api, host, prepare, sendDocument, upload } = await createAwaitingMachine(document, { files });
    await api.call("POST", "/v1/overlay/wg0/key", { json: {} });
    const key = host.text(path);
    await prepare();
    await sendDocument();
    api.bootstrap = "waiting";
    await upload();
    expect([key?.trim().length, host.text(path)]).toEqual([44, key]);
  });
});

describe("the preparation", () => {
  test("changes nothing in a dry run", async () => {
    const { prepare, sendDocument, firstBoot } = await createAwaitingMachine();
    expect((await prepare("?dryRun=true", { machineId: "other" })).json).toMatchObject({
      former: [{ name: "n1", isAnswering: false }],
    });
    await sendDocument();
    expect(await firstBoot()).toBe(0);
  });

  test.each([
    ["backup-newer", { release: "99.0.0" }, {}],
    ["backup-newer", { k0sVersion: "v9.0.0+k0s.0" }, {}],
    ["k0s-minor", { k0sVersion: "v1.35.8+k0s.0" }, {}],
    ["k0s-leap", { k0sVersion: "v1.34.1+k0s.0" }, {}],
    ["restore-unfit", { datastore: "etcd" }, {}],
    ["restore-unfit", {}, { document: `${SINGLE}network: { cni: calico }\n` }],
  ] as const)("refuses with %s before anything is uploaded: %j %j", async (reason, manifest, changes) => {
    const { prepare } = await createAwaitingMachine();
    expect((await prepare("?dryRun=true", { machineId: "other", ...manifest }, changes)).json).toMatchObject({
      reason,
    });
  });

  test("is refused while an old controller responds", async () => {
    const { prepare, answerAt } = await createAwaitingMachine(CONTROLLER);
    answerAt("192.168.1.13:2380");
    expect((await prepare("", THREE_CONTROLLERS)).json).toMatchObject({ reason: "former-answers" });
  });

  test("is refused once the machine has taken another backup", async () => {
    const { prepare, api } = await createAwaitingMachine();
    await uploadAndRestoreBackup(api, await createDecryptedBackup({ hostname: "n2" }, { document: SINGLE }));
    expect((await prepare()).json).toMatchObject({ reason: "busy" });
  });
});

test("a machine without a document lists and serves the backups in a document's bucket, and stores no secret", async () => {
  const { api, snapshot } = await createMachine();
  const s3 =
    '{ endpoint: "https://s3.test", bucket: shop, accessKeyId: id, secretAccessKeyFrom: { file: /etc/corium/secrets/s3 } }';
  const json = { document: `${SINGLE}backup: { enabled: true, s3: ${s3} }\n`, secrets: { s3: "the key" } };
  const openBucket = ({ secretAccessKey }: { secretAccessKey: { reveal: () => string } }) => ({
    list: async () => ok(secretAccessKey.reveal() === "the key" ? [{ key: NAME, sizeBytes: 6 }] : []),
    get: () => streamFromChunks(Buffer.from("sealed")),
  });
  Object.assign(api.services, { repositories: { openBucket } });
  const before = snapshot();
  const listed = await api.call("POST", "/v1/restore/stored", { json });
  expect(listed.json).toMatchObject({ backups: [{ name: NAME, place: "s3://shop/" }], problems: [] });
  expect((await api.call("POST", `/v1/restore/stored/${NAME}`, { json })).text).toBe("sealed");
  expect((await api.call("POST", "/v1/restore/stored/..%2Fcorium.db", { json })).status).toBe(404);
  expect(snapshot()).toBe(before);
});

describe("an image bundle that has not been uploaded", () => {
  const bundle = sampleImageBundle("shop", "layer");
  const document = `${SINGLE}images: [{ name: shop, sha256: ${bundle.sha256} }]\n`;

  test("is awaited by the first boot if the sender says so", async () => {
    const { host, boot, sendDocument } = await createAwaitingMachine(document);
    for (const [name, program] of Object.entries(fakeImageBundlePrograms)) host.programs.set(name, program);
    await sendDocument({ "Corium-Await": "images" });
    const waitedFor = await boot(async () =>
      host.put(imageBundlePath(PENDING_IMAGES_DIRECTORY, bundle), bundle.content),
    );
    expect(waitedFor).toBe("waiting for the upload of these image bundles: shop");
  });

  test("is named by the plan of a restore with all the others, until it is uploaded under any name", async () => {
    const bundles = [bundle, sampleImageBundle("till")];
    const images = JSON.stringify(bundles.map(({ name, sha256 }) => ({ name, sha256 })));
    const { api, host, plain } = await createAwaitingMachine(`${SINGLE}images: ${images}\n`);
    expect((await uploadAndRestoreBackup(api, plain, { isDry: true })).json).toMatchObject({
      reason: "not-pushed",
      error: expect.stringMatching(/shop, with sha256[^]*till, with sha256/),
    });
    for (const { sha256, content } of bundles)
      host.put(imageBundlePath(PENDING_IMAGES_DIRECTORY, { name: "other", sha256 }), content);
    expect((await uploadAndRestoreBackup(api, plain, { isDry: true })).status).toBe(200);
  });
});

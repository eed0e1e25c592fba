import { expect, test } from "bun:test";
import { DEFAULT_BACKUP_DIRECTORY, STATE_BACKUP_DIRECTORY } from "../../config/schema/backup.ts";
import { createBackupTestNode, type FakeBackups } from "../../test/support/fake-backups.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { ann, runNextDay } from "../../test/support/scheduled-backups.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { listStoredBackups } from "./stored.ts";

const formatDocument = (backup: object, more: object = {}): string =>
  JSON.stringify({ role: "single", backup: { recipients: [ann.recipient], ...backup }, ...more });

/** Returns a node with one backup on its state partition, whose document names no path. */
async function createUpgradedNode(more?: object): Promise<FakeBackups> {
  const node = createBackupTestNode(formatDocument({ path: STATE_BACKUP_DIRECTORY }));
  expect(await runNextDay(node)).toBe("good");
  recordBaseline(node.ports.state, formatDocument({}, more));
  return node;
}

async function listPlaces({ ports }: FakeBackups): Promise<readonly string[]> {
  const { backups } = await listStoredBackups(ports, createCurrentDocumentReader(ports.state)()!.document!);
  return backups.map(({ place }) => place);
}

test("the next backup moves the earlier ones off the state partition, and leaves a link for a rollback", async () => {
  const node = await createUpgradedNode();
  expect(await listPlaces(node)).toEqual([STATE_BACKUP_DIRECTORY]);
  expect(await runNextDay(node)).toBe("good");
  expect(await listPlaces(node)).toEqual([DEFAULT_BACKUP_DIRECTORY, DEFAULT_BACKUP_DIRECTORY]);
  expect(await node.host.files.readlink(STATE_BACKUP_DIRECTORY)).toEqual({ ok: true, value: DEFAULT_BACKUP_DIRECTORY });
  expect(await runNextDay(node)).toBe("good");
  expect(await listPlaces(node)).toHaveLength(3);
});

test("a backup that cannot be moved stays where it is", async () => {
  const node = await createUpgradedNode();
  node.free.set("/var", 0);
  await runNextDay(node);
  expect(await listPlaces(node)).toEqual([STATE_BACKUP_DIRECTORY]);
});

test("a disk that is mounted at the former directory keeps the backups", async () => {
  const disks = [{ name: "b", device: { serial: "S1" }, mountPoint: STATE_BACKUP_DIRECTORY }];
  const node = await createUpgradedNode({ disks });
  node.free.set(STATE_BACKUP_DIRECTORY, 2 ** 30);
  expect(await runNextDay(node)).toBe("good");
  expect(await listPlaces(node)).toEqual([STATE_BACKUP_DIRECTORY, STATE_BACKUP_DIRECTORY]);
});

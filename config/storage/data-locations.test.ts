import { expect, test } from "bun:test";
import { VOLUMES_ON_DISK, WORKER_FIELDS, buildNodeDocument } from "../../test/support/local-volumes.ts";
import { EXAMPLE_AGE_RECIPIENT } from "../values/age-key.ts";
import { describeChangedDataLocations, describeDataLocations } from "./data-locations.ts";

const BACKUP = { enabled: true, recipients: [EXAMPLE_AGE_RECIPIENT] };
const SENDERS = [{ name: "n2", fingerprint: `SHA256:${"A".repeat(43)}` }];

test("names the disk of each path, and the disk that a mistyped path misses", () => {
  const document = buildNodeDocument({
    ...VOLUMES_ON_DISK,
    backup: { ...BACKUP, path: "/var/lib/corium/backups", volumes: { path: "/srv/date/copies" } },
    backupStore: { senders: SENDERS, path: "/data/received" },
  });
  expect(describeDataLocations(document)).toEqual([
    "volumes.path /srv/data/volumes is on disk data (/srv/data)",
    "backup.path /var/lib/corium/backups is on the system disk's small state partition, not on /srv/data",
    "backup.volumes.path /srv/date/copies is on the system disk, not on /srv/data",
    "backupStore.path /data/received is on no writable disk, not on /srv/data",
  ]);
});

test("leaves out the paths that a role does not use", () => {
  const worker = { ...WORKER_FIELDS, volumes: {}, backup: { ...BACKUP, volumes: { path: "/srv/copies" } } };
  expect(describeDataLocations(buildNodeDocument(worker)).join()).not.toContain("backup.path");
  expect(describeDataLocations(buildNodeDocument({ role: "controller", volumes: {} }))).toEqual([]);
});

test("an apply names only the paths that change", () => {
  const proposal = buildNodeDocument({ ...VOLUMES_ON_DISK, backup: { ...BACKUP, path: "/srv/data/backups" } });
  expect(describeChangedDataLocations(buildNodeDocument(VOLUMES_ON_DISK), proposal)).toEqual([
    "backup.path /srv/data/backups is on disk data (/srv/data)",
  ]);
});

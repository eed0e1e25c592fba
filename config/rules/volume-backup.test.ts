import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const KEY = "age12f8n88gmn6ej5q0cnex9q6zcr8j0dud68uexmdtkf8fcsscj75cq0ccky4";
const WORKER = "role: worker\njoin: {tokenFrom: {file: /t}}\nvolumes: {}";
const withBackup = (fields: string, head = "role: single\nvolumes: {}"): string =>
  `${head}\ndisks: [{name: b, device: /dev/disk/by-id/b, mountPoint: /mnt/b}]\nbackup: {enabled: true, recipients: [${KEY}], ${fields}}\n`;
const copying = (directories: string, head?: string): string =>
  withBackup(`volumes: {path: /mnt/b, directories: [${directories}]}`, head);
const toBucket = (endpoint: string): string =>
  withBackup(
    `volumes: {}, s3: {endpoint: "${endpoint}", bucket: shop, accessKeyId: a, secretAccessKeyFrom: {file: /s}}`,
  );

describe("backup.volumes", () =>
  testRuleCases([
    ["accepts a bucket", toBucket("https://s3.lan/")],
    ["accepts a worker", copying("/srv/a, /srv/ab, /var/lib/k0s-data", WORKER)],
    [
      "accepts exclusions and overrides",
      withBackup(
        'volumes: {path: /mnt/b, directories: [/srv/a], exclude: ["*/cache-*"], excludeFiles: ["*.tmp"], overrides: [{name: /srv/a, consistency: live}]}',
      ),
    ],
    ...(
      [
        ["exclude: [metrics]", "exclude[0]"],
        ['excludeFiles: ["**"]', "excludeFiles[0]"],
        ["excludeFiles: [a/../..]", "excludeFiles[0]"],
        ["overrides: [{name: /srv/typo}]", "overrides[0].name"],
      ] as const
    ).map(
      ([fields, at]) =>
        [`refuses ${fields}`, withBackup(`volumes: {path: /mnt/b, ${fields}}`), `value backup.volumes.${at}`] as const,
    ),
    ["needs a destination", withBackup("volumes: {}"), "missing backup.volumes.path"],
    ["refuses an endpoint with a path", toBucket("https://s3.lan/s3"), "conflict backup.s3.endpoint"],
    ["warns if there is nothing to copy", copying("", "role: single"), "no-effect backup.volumes"],
    [
      "warns about a worker's backup.path",
      withBackup("path: /srv/b, volumes: {path: /mnt/b}", WORKER),
      "no-effect backup.path",
    ],
    ...[
      "/var",
      "/var/lib",
      "/var/lib/k0s/pki",
      "/var/lib/kubelet",
      "/var/lib/corium/api",
      "/var/run/k0s",
      "/etc",
      "/srv/../etc",
    ].map((path) => [`keeps the keys in ${path} out`, copying(path), "value backup.volumes.directories[0]"] as const),
    ...["/var/lock/b", "/var/tmp/b", "/var/log"].map(
      (path) =>
        [`refuses to copy to ${path}`, withBackup(`volumes: {path: ${path}}`), "value backup.volumes.path"] as const,
    ),
    ["warns about copies on the system disk", withBackup("volumes: {path: /mnt/usb}"), "same-disk backup.volumes.path"],
    ["warns about copies on the data's own disk", copying("/mnt/b/data"), "same-disk backup.volumes.path"],
    ["refuses nested directories", copying("/srv/a, /srv/a/b"), "conflict backup.volumes.directories[1]"],
    ["refuses the volumes' directory", copying("/var/lib/volumes"), "conflict backup.volumes.directories[0]"],
    ["refuses to copy the destination", copying("/mnt/b"), "conflict backup.volumes.path"],
    [
      "refuses the state partition",
      withBackup("volumes: {path: /var/lib/corium/backups}"),
      "value backup.volumes.path",
    ],
  ]));

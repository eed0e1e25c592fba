import { describe } from "bun:test";
import { diskByIdPath, type RuleCase, testRuleCases } from "../../test/support/rule-cases.ts";

const pool = (vdevs: string): string => `role: single\nzfs: [{name: p, vdevs: ${vdevs}}]\n`;
const options = (fields: string): string =>
  `role: single\nzfs: [{name: p, vdevs: [{devices: [${diskByIdPath("a")}]}], ${fields}}]\n`;
const disks = (count: number): string =>
  `[${Array.from({ length: count }, (_, index) => diskByIdPath(`z${index}`)).join(", ")}]`;

/** Every document with a pool first gets the warning that ZFS is not implemented. */
const withNotYetWarning = ([name, document, ...findings]: RuleCase): RuleCase => [
  name,
  document,
  "not-yet zfs",
  ...findings,
];

describe("zfs", () => {
  const cases: readonly RuleCase[] = [
    ...(
      [
        ["mirror", 2],
        ["raidz", 2],
        ["raidz2", 3],
        ["raidz3", 4],
      ] as const
    ).flatMap(([type, minimum]) => [
      [`accepts a ${type} of ${minimum}`, pool(`[{type: ${type}, devices: ${disks(minimum)}}]`)] as const,
      [
        `refuses a ${type} of ${minimum - 1}`,
        pool(`[{type: ${type}, devices: ${disks(minimum - 1)}}]`),
        "value zfs[0].vdevs[0].devices",
      ] as const,
    ]),
    ["refuses a vdev without devices", pool("[{devices: []}]"), "value zfs[0].vdevs[0].devices"],
    ["refuses a pool without vdevs", pool("[]"), "value zfs[0].vdevs"],
    [
      "refuses a name that zpool reserves",
      "role: single\nzfs: [{name: mirror1, vdevs: [{devices: [/dev/disk/by-id/z]}]}]\n",
      "value zfs[0].name",
    ],
    [
      "accepts datasets with mount points",
      options("datasets: [{name: a, mountPoint: /srv/q}, {name: a/b_c.d, quota: 1G}]"),
    ],
    [
      "accepts none and legacy as mount points",
      options("filesystemOptions: {mountpoint: none}, datasets: [{name: a, mountpoint: legacy}]"),
    ],
    [
      "refuses a dataset on the mount point of its pool",
      options("mountPoint: /srv/p, datasets: [{name: a, mountPoint: /srv/p}]"),
      "conflict zfs[0].datasets[0].mountPoint",
    ],
    [
      "refuses two datasets on one mount point",
      options("datasets: [{name: a, mountPoint: /srv/p}, {name: b, mountpoint: /srv/p}]"),
      "conflict zfs[0].datasets[1].mountpoint",
    ],
    [
      "refuses a dataset mounted over Corium's own files",
      options("datasets: [{name: a, mountPoint: /var/lib/corium}]"),
      "value zfs[0].datasets[0].mountPoint",
    ],
    [
      "refuses an option that mounts a pool over /etc",
      options("filesystemOptions: {mountpoint: /etc}"),
      "value zfs[0].filesystemOptions.mountpoint",
    ],
    ...["/a", "a@b", "a#b", "a/", "a//b", "..", "a/../b", "a b"].map(
      (name) =>
        [
          `a dataset named ${name} is refused`,
          options(`datasets: [{name: '${name}'}]`),
          "value zfs[0].datasets[0].name",
        ] as const,
    ),
    ["refuses a dataset without a name", options("datasets: [{quota: 1G}]"), "missing zfs[0].datasets[0].name"],
    ["refuses a number as a dataset name", options("datasets: [{name: 7}]"), "type zfs[0].datasets[0].name"],
    [
      "refuses duplicate dataset names",
      options("datasets: [{name: a}, {name: a}]"),
      "conflict zfs[0].datasets[1].name",
    ],
    [
      "refuses duplicate pool names",
      `role: single\nzfs: [{name: p, vdevs: [{devices: [${diskByIdPath("a")}]}]}, {name: p, vdevs: [{devices: [${diskByIdPath("b")}]}]}]\n`,
      "conflict zfs[1].name",
    ],
  ];
  testRuleCases(cases.map(withNotYetWarning));
});

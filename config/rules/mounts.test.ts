import { describe } from "bun:test";
import { diskByIdPath, testRuleCases } from "../../test/support/rule-cases.ts";

const disks = (...points: string[]): string =>
  `role: single\ndisks:\n${points.map((point, index) => `  - {name: d${index}, device: ${diskByIdPath(`d${index}`)}, mountPoint: ${point}}\n`).join("")}`;

describe("mount points", () =>
  testRuleCases([
    ["accepts nested mount points and /var/lib/k0s", disks("/srv/a", "/srv/a/b", "/var/lib/k0s")],
    ["refuses a duplicate mount point", disks("/srv/a", "/srv/a"), "conflict disks[1].mountPoint"],
    [
      "reports the later of a volume and a disk with the same mount point",
      `role: single\nluks: [{name: v, device: ${diskByIdPath("v")}, mountPoint: /srv/a}]\ndisks: [{name: a, device: ${diskByIdPath("a")}, mountPoint: /srv/a}]\n`,
      "conflict disks[0].mountPoint",
    ],
    [
      "refuses a mount point without a filesystem",
      `role: single\ndisks: [{name: a, device: ${diskByIdPath("a")}, filesystem: none, mountPoint: /srv/a}]\n`,
      "conflict disks[0].mountPoint",
    ],
    ...[
      "/srv",
      "/home/a",
      "/var/lib",
      "/var/log",
      "/var/lib/corium",
      "/var/lib/corium/state/x",
      // A disk mounted at one of these paths would hide the database or a marker file at the next boot.
      "/var/lib/corium/bootstrapped",
      "/var/lib/corium/corium.db",
      "/var/lib/corium/etc",
      "/var/lib/corium/etc/corium",
      "/var/lib/corium/by-hand",
      "/var/lib/corium/luks",
      "/var/lib/corium/ssh",
      "/var/lib/corium/undo/x",
      "srv/a",
      "/srv/a/",
      "/srv//a",
      "/srv/../a",
      "/",
      // /opt, /srv and /mnt are bind-mounted from /var/corium, so a mount below it would not appear under them.
      "/var/corium",
      "/var/corium/srv/data",
      // With a trailing space, systemd would refuse the mount unit after the disk had already been wiped.
      '"/srv/data "',
    ].map((point) => [`${point} is refused`, disks(point), "value disks[0].mountPoint"] as const),
    [
      "accepts the backup directory as a mount point",
      disks("/var/lib/corium/backups", "/var/lib/corium2", "/var/coriums"),
    ],
    [
      "accepts an unreserved directory under /var/lib/corium",
      disks("/var/lib/corium/data", "/var/lib/corium/etcetera", "/var/lib/corium/data/api"),
    ],
  ]));

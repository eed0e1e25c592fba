import { expect, test } from "bun:test";
import { sizeComplaints, treeComplaints } from "./image-content.ts";

test.each([
  "etc/systemd/system/multi-user.target.wants/ssh.service",
  "etc/systemd/system/sockets.target.wants/rpcbind.socket",
  "usr/lib/systemd/system/sysinit.target.wants/multipathd.service",
  "etc/systemd/system/sockets.target.wants/systemd-journal-remote.socket",
  "etc/ssh/ssh_host_ed25519_key",
  "etc/iscsi/initiatorname.iscsi",
  "usr/lib/udev/rules.d/55-scsi-sg3_id.rules",
  "usr/lib/udev/rules.d/60-multipath.rules",
  "usr/lib/modules-load.d/multipath.conf",
])("%s, as a package of Debian leaves it, is found", (path) => {
  expect(treeComplaints([path])).toEqual([expect.stringContaining(path)]);
});

test("units that nothing starts, and the journal itself, raise no complaint", () => {
  const units = ["ssh.service", "iscsid.socket", "sockets.target.wants/systemd-journald.socket"];
  expect(treeComplaints(units.map((name) => `usr/lib/systemd/system/${name}`))).toEqual([]);
});

test("an image must fit the slots of 310 MiB that the first release made, and its ISO stay below 450 MB", () => {
  const most = { rootBytes: 310 * 1024 * 1024, isoBytes: 449_999_999 };
  expect(sizeComplaints(most)).toEqual([]);
  expect(sizeComplaints({ ...most, rootBytes: most.rootBytes + 1 })).toEqual([expect.stringContaining("slots")]);
  expect(sizeComplaints({ ...most, isoBytes: most.isoBytes + 1 })).toEqual([expect.stringContaining("ISO")]);
});

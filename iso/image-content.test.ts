import { expect, test } from "bun:test";
import { checkOsImageSizes, findForbiddenImageFiles } from "./image-content.ts";

test.each([
  "etc/systemd/system/multi-user.target.wants/ssh.service",
  "etc/systemd/system/sockets.target.wants/rpcbind.socket",
  "usr/lib/systemd/system/sysinit.target.wants/multipathd.service",
  "etc/systemd/system/sockets.target.wants/systemd-journal-remote.socket",
  "etc/ssh/ssh_host_ed25519_key",
  "etc/iscsi/initiatorname.iscsi",
  "usr/lib/udev/rules.d/55-scsi-sg3_id.rules",
  "usr/lib/udev/rules.d/60-multipath.rules",
  "usr/lib/udev/rules.d/60-qemu-guest-agent.rules",
  "usr/lib/modules-load.d/multipath.conf",
])("rejects %s, which a Debian package leaves behind", (path) => {
  expect(findForbiddenImageFiles([path])).toEqual([expect.stringContaining(path)]);
});

test("accepts units that are not enabled, and journald itself", () => {
  const units = ["ssh.service", "iscsid.socket", "sockets.target.wants/systemd-journald.socket"];
  expect(findForbiddenImageFiles(units.map((name) => `usr/lib/systemd/system/${name}`))).toEqual([]);
});

test("an image must fit the slots of 310 MiB that the first release made, and its ISO stay below 450 MB", () => {
  const limits = { rootBytes: 310 * 1024 * 1024, isoBytes: 449_999_999 };
  expect(checkOsImageSizes(limits)).toEqual([]);
  expect(checkOsImageSizes({ ...limits, rootBytes: limits.rootBytes + 1 })).toEqual([expect.stringContaining("slots")]);
  expect(checkOsImageSizes({ ...limits, isoBytes: limits.isoBytes + 1 })).toEqual([expect.stringContaining("ISO")]);
});

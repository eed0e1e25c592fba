import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { findInactiveVolumeGroups } from "./volume-groups.ts";

test("reports each volume group until it has been activated", async () => {
  const { document } = parseDocument("role: single\nnode: { lvmVolumeGroups: [a, b] }\n", { nowMs: 0 });
  const host = fakeHost();
  expect(await findInactiveVolumeGroups(host, document)).toHaveLength(2);
  host.put("/run/corium-lvm/a", "");
  expect(await findInactiveVolumeGroups(host, document)).toMatchObject([
    { code: "volume-group-inactive", subject: "b" },
  ]);
});

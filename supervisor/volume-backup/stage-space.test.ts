import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { createStageSpaceCheck } from "./stage-space.ts";

const DOCUMENT = `role: single
luks: [{ name: vault, device: { serial: A1 }, unlock: tpm2, filesystem: ext4, mountPoint: /srv/vault }]`;

async function findShortage(path: string): Promise<string | undefined> {
  const host = fakeHost();
  host.put("/proc/self/mountinfo", "30 1 253:0 / /srv/vault rw - ext4 /dev/mapper/vault rw\n");
  host.put("/srv/vault/db/rows", "1");
  const { document } = parseDocument(DOCUMENT, { nowMs: 0 });
  if (document === undefined) throw new Error("the document is invalid");
  return (await unwrap(await createStageSpaceCheck(host, document, path))(1))?.message;
}

test("stages the data of an encrypted volume only inside that volume", async () => {
  expect(await findShortage("/srv/vault/db")).toBeUndefined();
  expect(await findShortage("/srv/vault")).toContain("outside the encrypted volume vault");
});

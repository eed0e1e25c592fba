import { expect, test } from "bun:test";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createFakeJoinToken } from "../../test/support/first-boot.ts";
import { readValidatedDocument } from "./document-file.ts";

type Context = Parameters<typeof readValidatedDocument>[0];

test("accepts an expired join token for a node in service, but not for a new node", async () => {
  const mintedMs = Date.UTC(2026, 0, 1);
  const { certificate } = await createOperatorCa({ commonName: "kubernetes", nowMs: mintedMs, random: realRandom });
  const token = createFakeJoinToken("kubelet-bootstrap", certificate);
  const host = fakeHost({ nowMs: Date.UTC(2040, 0, 1) });
  host.put("/w.yaml", `role: worker\ncluster: {endpoint: 192.0.2.10}\njoin: {token: "${token}"}\n`);
  const context = { files: host.files, clock: host.clock, io: { err: () => {} } } as unknown as Context;
  expect(await readValidatedDocument(context, "/w.yaml", "node in service")).toMatchObject({ ok: true });
  expect(await readValidatedDocument(context, "/w.yaml", "new node")).toMatchObject({
    ok: false,
    error: { code: "document" },
  });
});

test("refuses a printed document whose secrets are still hidden", async () => {
  const host = fakeHost({ nowMs: 0 });
  host.put("/a.yaml", "role: single\nproxy:\n  http: http://p:3128\n  user: u\n  password: <secret:proxy.password>\n");
  const context = { files: host.files, clock: host.clock } as unknown as Context;
  expect(await readValidatedDocument(context, "/a.yaml", "node in service")).toMatchObject({
    error: { details: ["/a.yaml:5: proxy.password"] },
  });
});

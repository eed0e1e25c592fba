import { expect, spyOn, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { broadcastMemberList, formatSimPeerUrl, readSimEtcdMembers } from "./members.ts";

test("does not notify itself of a membership change, which could undo a later join", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "members-"));
  using fetched = spyOn(globalThis, "fetch").mockResolvedValue(new Response("{}"));
  const [own, other] = [formatSimPeerUrl("127.0.0.1"), formatSimPeerUrl("127.0.0.2")];
  const members = [own, other].map((url) => ({ name: url, url, isLearner: false }));
  await broadcastMemberList(dataDir, own, members);
  expect(readSimEtcdMembers(dataDir)).toEqual(members);
  expect(fetched.mock.calls.map(([url]) => url)).toEqual([`${other}/members`]);
  rmSync(dataDir, { recursive: true });
});

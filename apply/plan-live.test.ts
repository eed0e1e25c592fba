import { afterEach, expect, test } from "bun:test";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../test/support/apply-test-node.ts";
import { handleApplyRequest } from "./service/serve.ts";

afterEach(cleanUpApplyTestNodes);

test("a plan shows the next run of a timer only if its settings change", async () => {
  const documentWith = (schedule: string, more = ""): string =>
    `role: single\nnode: {name: n1}\nupgrades: {automatic: apply, source: {url: https://localhost/corium}, schedule: ${schedule}}\n${more}`;
  const { fake, dependencies } = createApplyTestNode(documentWith("Sun 04:00"));
  fake.programs.set("systemd-analyze", () => "    Next elapse: Sat 2027-01-09 19:00:00 UTC\n");
  async function listNextRuns(text: string): Promise<readonly string[] | undefined> {
    const request = { text, requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: true } as const;
    const outcome = await handleApplyRequest(dependencies, request);
    return outcome.kind === "answer"
      ? outcome.answer.consequences.filter((line) => line.startsWith("next "))
      : undefined;
  }
  expect(await listNextRuns(documentWith("Sun 04:00 Asia/Tokyo"))).toEqual([
    "next upgrade check: Sun 2027-01-10 04:00 Asia/Tokyo (Sat 19:00 UTC)",
  ]);
  expect(await listNextRuns(documentWith("Sun 04:00", "time: {servers: [192.0.2.1]}"))).toEqual([]);
});

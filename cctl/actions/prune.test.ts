import { expect, test } from "bun:test";
import { type NodeClient, errorFromResponse } from "../client/client.ts";
import { explainPruneRefusal } from "./prune.ts";

test("says to upgrade a node that does not know prune", () => {
  const problems = [{ severity: "error", code: "unrecognized_keys", path: "", message: 'Unrecognized key: "prune"' }];
  const error = errorFromResponse("n1", 400, { error: "invalid request body", reason: "invalid-body", problems });
  const client = { label: "n1", name: "n1" } as NodeClient;
  expect(explainPruneRefusal(error, client, { command: "cctl apply n1", prune: ["shop"] })).toMatchObject({
    code: "too-old",
    hint: "upgrade it first: cctl upgrade n1 BUNDLE",
  });
});

/**
 * Runs the change gate's test cases on a real node: each baseline is written into its database, and each proposal is
 * sent to its live API as a dry run.
 */
import { parseDocument } from "../../../config/load.ts";
import { canHaveMultipleControllers } from "../../../diff/cluster-content.ts";
import { type DiffCase, getPinnedK0sVersion } from "../../support/diff-cases.ts";
import type { GuestShell } from "../../../sandbox/qemu/shell.ts";

export interface GateCaseResponse {
  readonly status: number;
  readonly body: unknown;
}

const BATCH_SIZE = 10;

const SCRIPT = `
import { Database } from "bun:sqlite";
const cases = JSON.parse(await Bun.file("/run/.cases.json").text());
const db = new Database("/var/lib/corium/corium.db");
db.exec("PRAGMA busy_timeout = 10000; PRAGMA foreign_keys = ON");
const before = db.query("SELECT document_id, addresses, k0s_version FROM baseline").get();
const add = db.query("INSERT INTO documents (at_ms, requester, origin, sha256, text) VALUES (?, ?, 'case', ?, ?) RETURNING id");
const run = db.query("UPDATE baseline SET document_id = ?, addresses = ?, k0s_version = ?");
const answers = [];
try {
  for (const { baseline, body, k0sVersion } of cases) {
    const sha256 = new Bun.CryptoHasher("sha256").update(baseline).digest("hex");
    run.run(add.get(Date.now(), '{"kind":"document"}', sha256, baseline).id, "{}", k0sVersion ?? before.k0s_version);
    const answer = await fetch("http://node/v1/config?dryRun=true", {
      unix: "/run/corium/api.sock",
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
    answers.push({ status: answer.status, body: await answer.json() });
  }
} finally {
  run.run(before.document_id, before.addresses, before.k0s_version);
  db.query("DELETE FROM documents WHERE origin = 'case'").run();
}
console.log(JSON.stringify(answers));
`;

/** A node that may have other controllers accepts cluster-wide changes only if the request is marked as coordinated. */
function buildRequestBody({ proposal }: DiffCase): unknown {
  const { document } = parseDocument(proposal, { nowMs: Date.now() });
  const coordinated = document !== undefined && canHaveMultipleControllers(document);
  return { document: proposal, ...(coordinated ? { coordinated } : {}) };
}

/** Returns the responses in the order of the cases. The node's own baseline is restored afterwards. */
export async function runGateCasesOnNode(
  shell: GuestShell,
  cases: readonly DiffCase[],
): Promise<readonly GateCaseResponse[]> {
  const responses: GateCaseResponse[] = [];
  for (let at = 0; at < cases.length; at += BATCH_SIZE) {
    const batch = cases.slice(at, at + BATCH_SIZE).map((testCase) => ({
      baseline: testCase.baseline,
      body: buildRequestBody(testCase),
      ...getPinnedK0sVersion(testCase),
    }));
    const script = `cat >/run/.cases.json <<'END'
${JSON.stringify(batch)}
END
cat >/run/.cases.js <<'END'
${SCRIPT}
END
BUN_BE_BUN=1 /usr/bin/corium --config=/dev/null run --no-install --no-env-file /run/.cases.js`;
    responses.push(...(JSON.parse(await shell.must(script, 300_000)) as readonly GateCaseResponse[]));
  }
  return responses;
}

import { expect, setDefaultTimeout, test } from "bun:test";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { AdoptDocumentOutcome } from "../../../apply/adopt.ts";
import { createInMemoryState } from "../../../state/open.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const path = "/v1/baseline";
const json = { document: "role: single\n" };
const stateProblem: AppError = {
  code: "no-baseline",
  message: "the database has no baseline (the record of the document that this node runs)",
};

test("refuses adoption on a node that has a baseline or was never in service", async () => {
  const fresh = await fakeApi();
  const never = await fresh.call("POST", path, { json });
  expect([never.status, never.json["reason"]]).toEqual([409, "not-in-service"]);
  const state = createInMemoryState();
  recordBaseline(state, "role: single\n");
  const known = await (await fakeApi({ state })).call("POST", path, { json });
  expect([known.status, known.json["reason"]]).toEqual([409, "has-baseline"]);
});

test("is the only change allowed while the baseline is missing: admin only, audited, with a dry run", async () => {
  const dryRunFlags: boolean[] = [];
  const adopt = async ({ isDryRun }: { readonly isDryRun: boolean }): Promise<AdoptDocumentOutcome> => {
    dryRunFlags.push(isDryRun);
    return isDryRun
      ? { kind: "answer", answer: { status: "planned", warnings: [] } }
      : { kind: "refused", status: 409, body: { error: "no", reason: "differs", differences: [] } };
  };
  const api = await fakeApi({ stateProblem, adopt });
  expect((await api.call("POST", "/v1/config", { json })).status).toBe(503);
  expect((await api.call("POST", path, { json, as: operatorCaller("operator") })).status).toBe(403);
  expect((await api.call("POST", `${path}?dryRun=maybe`, { json })).status).toBe(400);
  expect((await api.call("POST", `${path}?dryRun=true`, { json })).json["status"]).toBe("planned");
  expect((await api.call("POST", path, { json })).json["reason"]).toBe("differs");
  expect(dryRunFlags).toEqual([true, false]);
  expect(api.state.audit.last().map(({ route, status, outcome }) => [route, status, outcome])).toEqual([
    ["POST /v1/baseline?dryRun", 200, "done"],
    ["POST /v1/baseline", 409, "differs"],
  ]);
});

test("cannot repair a database that is lost entirely", async () => {
  const api = await fakeApi({ stateProblem: { code: "state-lost", message: "the database is not there" } });
  const response = await api.call("POST", path, { json });
  expect([response.status, response.json["reason"]]).toEqual([503, "state-lost"]);
});

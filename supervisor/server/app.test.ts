import { describe, expect, test } from "bun:test";

import { applyRefusal, type ApplyOutcome } from "../../apply/service/model.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { fakeApi, operatorCaller } from "../../test/support/fake-api.ts";
import type { ApiCallerIdentity } from "./caller.ts";
import { buildDocumentJsonSchema } from "../../config/json-schema.ts";
import { ALL_OPERATOR_ROUTES } from "./routes/all.ts";

const SINGLE = "role: single\n";

function putInService(state: NodeStateStore): AppliedConfigBaseline {
  const document = state.documents.add({
    text: SINGLE,
    atMs: 1,
    requester: { kind: "document" },
    origin: "config.yaml",
  });
  const baseline: AppliedConfigBaseline = {
    document,
    hostname: "n1",
    machineId: "m",
    addresses: {},
    k0sVersion: "v1.34.1+k0s.0",
    inputHash: "0123456789abcdef0123",
    renderVersion: 1,
    secretFingerprints: {},
    rendered: {},
    atMs: 1,
  };
  state.baseline.set(baseline);
  return baseline;
}

test("the OpenAPI document lists every route with its role and its body schema", async () => {
  const { call } = await fakeApi();
  const { json } = await call("GET", "/v1/openapi.json");
  const paths = json["paths"] as Record<string, Record<string, Record<string, unknown>>>;
  for (const { method, path, role } of ALL_OPERATOR_ROUTES) {
    expect(paths[path.replaceAll(/:(\w+)/g, "{$1}")]?.[method.toLowerCase()]?.["x-corium-role"]).toBe(role);
  }
  expect(JSON.stringify(paths["/v1/config"]?.["post"]?.["requestBody"])).toContain('"acknowledge"');
  expect(paths["/v1/enroll"]?.["post"]?.["security"]).toEqual([]);
});

test("serves the same document schema that corium schema prints", async () => {
  const { call } = await fakeApi();
  const { status, json } = await call("GET", "/v1/config/schema");
  expect(status).toBe(200);
  expect(json).toEqual(JSON.parse(JSON.stringify(buildDocumentJsonSchema())));
});

describe("authorization", () => {
  const concrete = (path: string): string => path.replace(":id", "nope").replace(":unit", "k0scontroller");

  test("every route refuses a lower role and callers without a role", async () => {
    const { call } = await fakeApi();
    for (const route of ALL_OPERATOR_ROUTES) {
      const lower = { readonly: undefined, operator: "readonly", admin: "operator" } as const;
      const role = lower[route.role];
      if (role !== undefined) {
        const response = await call(route.method, concrete(route.path), { as: operatorCaller(role), json: {} });
        expect([route.path, response.status, response.json["reason"]]).toEqual([route.path, 403, "role"]);
      }
      const strangers: readonly (readonly [ApiCallerIdentity, number])[] = [
        [{ kind: "unclaimed" }, 409],
        [{ kind: "refused", error: { code: "wrong-ca", message: "no" } }, 401],
        [{ kind: "no-role", name: "bob", fingerprint: "SHA256:b" }, 403],
      ];
      for (const [as, status] of strangers) {
        expect([route.path, (await call(route.method, concrete(route.path), { as, json: {} })).status]).toEqual([
          route.path,
          status,
        ]);
      }
    }
  });

  test("tells unauthorized callers what to do without revealing which routes exist", async () => {
    const { call } = await fakeApi();
    const unclaimed: ApiCallerIdentity = { kind: "unclaimed" };
    expect((await call("GET", "/v1/nothing", { as: unclaimed })).json["error"]).toStartWith("claim first");
    expect((await call("GET", "/v1/enroll", { as: unclaimed })).status).toBe(409);
    const noRole = await call("GET", "/v1/node", { as: { kind: "no-role", name: "bob", fingerprint: "SHA256:b" } });
    expect(noRole.json["error"]).toContain("cctl pki issue");
  });

  test("authorizes the matched route however the path is spelled", async () => {
    const { call } = await fakeApi();
    for (const path of ["/v1/health/../lifecycle/reboot", "/v1/%6cifecycle/reboot", "/v1/lifecycle/reboot/"]) {
      const { status } = await call("POST", path, { as: operatorCaller("readonly"), json: {} });
      expect([403, 404]).toContain(status);
    }
  });
});

describe("every response", () => {
  test("includes the version header, also on errors", async () => {
    const { call } = await fakeApi();
    expect((await call("GET", "/v1/health")).headers.get("corium-version")).toBe("1.2.3");
    expect((await call("GET", "/v1/nothing")).headers.get("corium-version")).toBe("1.2.3");
  });

  test("is 404 for an unknown path and 405 with Allow for a wrong method", async () => {
    const { call } = await fakeApi();
    expect((await call("GET", "/v1/nothing")).status).toBe(404);
    const wrong = await call("DELETE", "/v1/config");
    expect([wrong.status, wrong.headers.get("allow")]).toEqual([405, "GET, POST, HEAD"]);
    expect((await call("GET", "/v1/enroll")).headers.get("allow")).toBe("POST");
  });

  test("is 415, 413 or 400 for a wrong content type, an oversized body, invalid JSON or unknown keys", async () => {
    const { call } = await fakeApi();
    const post = async (more: object) => (await call("POST", "/v1/config", more)).status;
    expect(await post({ text: "document: x", headers: { "content-type": "text/yaml" } })).toBe(415);
    expect(await post({ json: { document: "x".repeat(1_100_000) } })).toBe(413);
    expect(await post({ text: "{", headers: { "content-type": "application/json; charset=utf-8" } })).toBe(400);
    const unknown = await call("POST", "/v1/config", { json: { document: SINGLE, acknowlege: true } });
    expect([unknown.status, unknown.json["reason"]]).toEqual([400, "invalid-body"]);
  });

  test("is 503 when it needs a database that has failed", async () => {
    const { call, services } = await fakeApi();
    const list = (): never => {
      throw Object.assign(new Error("disk I/O error"), { code: "SQLITE_IOERR_READ" });
    };
    Object.assign(services.state.operations, { list });
    const failing = await call("GET", "/v1/operations");
    expect([failing.status, failing.json["reason"]]).toEqual([503, "state"]);
    const lost = await fakeApi({ stateProblem: { code: "state-lost", message: "the database is not there" } });
    const refused = await lost.call("GET", "/v1/operations");
    expect([refused.status, refused.json["reason"]]).toEqual([503, "state-lost"]);
    expect((await lost.call("POST", "/v1/lifecycle/cordon")).status).toBe(503);
    expect((await lost.call("GET", "/v1/health")).status).toBe(200);
    const enrolled = await lost.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json: {} });
    expect(enrolled.status).toBe(503);
  });

  test("reports the real outcome of an apply when a full disk prevents the audit entry", async () => {
    const { call, services, state } = await fakeApi();
    putInService(state);
    const add = (): never => {
      throw Object.assign(new Error("database or disk is full"), { code: "SQLITE_FULL" });
    };
    Object.assign(services.state.audit, { add });
    const apply = (outcome: ApplyOutcome): void => {
      Object.assign(services.apply, { apply: () => Promise.resolve(outcome) });
    };
    const post = (path: string) => call("POST", path, { as: operatorCaller("admin"), json: { document: SINGLE } });
    apply(applyRefusal(409, "rolled-back", "the change was rolled back: no room", { operation: "op1" }));
    const undone = await post("/v1/config");
    expect([undone.status, undone.json["reason"], undone.json["operation"]]).toEqual([503, "state", "op1"]);
    expect(undone.json["error"]).toStartWith(
      "the change was rolled back: no room; failed to write the audit log: the state partition ",
    );
    expect(undone.json["error"]).toContain("free up space in /var/lib/corium");
    const answer = { fields: [], restarted: [], files: [], consequences: [], warnings: [] };
    apply({ kind: "answer", answer: { status: "reconciled", ...answer } });
    expect((await post("/v1/config")).json["error"]).toStartWith(
      "the request was executed; failed to write the audit log",
    );
    expect((await post("/v1/config?dryRun=true")).json["error"]).toStartWith("nothing was changed; ");
  });

  test("truncates a long path in the audit log, so that refusals cannot fill the disk", async () => {
    const { call, state } = await fakeApi();
    const path = `/v1/operations/${"x".repeat(16_000)}/confirm`;
    expect((await call("POST", path, { as: operatorCaller("readonly") })).status).toBe(403);
    expect(state.audit.last().map(({ route }) => route)).toEqual([`POST ${path.slice(0, 200)}`]);
  });

  test("records changes and refusals in the audit log, without request bodies", async () => {
    const { call, state } = await fakeApi();
    await call("POST", "/v1/config?dryRun=true", { as: operatorCaller("admin"), json: { document: "token: s3cret" } });
    await call("POST", "/v1/config", { as: operatorCaller("readonly", "bob"), json: { document: SINGLE } });
    await call("GET", "/v1/health", { as: operatorCaller("readonly") });
    const audit = state.audit.last();
    expect(audit.map(({ route, status, outcome }) => [route, status, outcome])).toEqual([
      ["POST /v1/config?dryRun", 400, "invalid-document"],
      ["POST /v1/config", 403, "role"],
    ]);
    expect(audit[1]?.requester).toMatchObject({ name: "bob", role: "readonly", address: "192.0.2.1" });
    expect(JSON.stringify(audit)).not.toContain("s3cret");
  });
});

describe("POST /v1/config", () => {
  test("saves the document and starts bootstrap on a node that is not bootstrapped", async () => {
    const { call, fake, state, pokes } = await fakeApi();
    const plan = await call("POST", "/v1/config?dryRun", { json: { document: SINGLE } });
    expect([plan.status, plan.json["status"], fake.text("/etc/corium/config.yaml")]).toEqual([
      200,
      "planned",
      undefined,
    ]);
    const { status, json } = await call("POST", "/v1/config", {
      as: operatorCaller("admin"),
      json: { document: SINGLE },
    });
    expect([status, json["status"], json["role"]]).toEqual([200, "applied", "single"]);
    expect(fake.text("/etc/corium/config.yaml")).toBe(SINGLE);
    expect(fake.node("/etc/corium/config.yaml")?.mode).toBe(0o600);
    expect(fake.text("/var/lib/corium/etc/corium/config.yaml")).toBe(SINGLE);
    expect(state.documents.latest()).toMatchObject({ origin: "apply", requester: { name: "alice" } });
    expect(pokes.count).toBe(1);
  });

  test("lists every problem of an invalid document and changes nothing", async () => {
    const { call, fake, pokes } = await fakeApi();
    const { status, json } = await call("POST", "/v1/config", { json: { document: "role: king\nfoo: 1\n" } });
    expect(status).toBe(400);
    expect((json["problems"] as unknown[]).length).toBe(2);
    expect([fake.text("/etc/corium/config.yaml"), pokes.count]).toEqual([undefined, 0]);
  });

  test("refuses a document while bootstrap is running", async () => {
    const api = await fakeApi();
    api.bootstrap = "running";
    const { status, json } = await api.call("POST", "/v1/config", { json: { document: SINGLE } });
    expect([status, json["reason"], api.fake.text("/etc/corium/config.yaml")]).toEqual([409, "busy", undefined]);
  });

  test("honors If-Match before bootstrap, and accepts only one of fifty concurrent requests", async () => {
    const api = await fakeApi();
    await api.call("POST", "/v1/config", { json: { document: SINGLE } });
    const etag = (await api.call("GET", "/v1/config")).headers.get("etag") ?? "";
    const responses = await Promise.all(
      Array.from({ length: 50 }, (_, at) =>
        api.call("POST", "/v1/config", {
          json: { document: `role: single\ncluster: {name: c${at}}\n` },
          headers: { "if-match": etag },
        }),
      ),
    );
    expect(responses.filter(({ status }) => status === 200)).toHaveLength(1);
    expect(responses.filter(({ status }) => status === 412)).toHaveLength(49);
    const { json } = await api.call("GET", "/v1/config", { as: operatorCaller("admin") });
    expect(String(json["document"])).toBe(api.fake.text("/etc/corium/config.yaml") ?? "");
  });

  test("checks the change and honors If-Match on a node in service", async () => {
    const api = await fakeApi();
    putInService(api.state);
    const refused = await api.call("POST", "/v1/config", { as: operatorCaller("admin"), json: { document: SINGLE } });
    expect([refused.status, refused.json["reason"]]).toEqual([409, "immutable"]);
    expect(api.applied[0]).toMatchObject({ isDryRun: false, acknowledgesPatch: false, requester: { name: "alice" } });
    const { headers } = await api.call("GET", "/v1/config");
    const etag = headers.get("etag") ?? "";
    api.outcome = {
      kind: "answer",
      answer: { status: "unchanged", fields: [], restarted: [], files: [], consequences: [], warnings: [] },
    };
    const json = { document: SINGLE };
    const unchanged = await api.call("POST", "/v1/config", { json, headers: { "if-match": etag } });
    expect([unchanged.status, unchanged.json["status"], unchanged.json["etag"]]).toEqual([200, "unchanged", etag]);
    putInService(api.state);
    expect((await api.call("POST", "/v1/config", { json, headers: { "if-match": etag } })).status).toBe(412);
    expect((await api.call("POST", "/v1/config?dryRun=maybe", { json })).status).toBe(400);
  });

  test("accepts a list in If-Match, and returns 412 for a stale ETag and 400 for a malformed one", async () => {
    const api = await fakeApi();
    putInService(api.state);
    const json = { document: SINGLE };
    const etag = (await api.call("GET", "/v1/config")).headers.get("etag") ?? "";
    const statusAndReason = async (ifMatch: string): Promise<unknown> => {
      const headers = { "if-match": ifMatch };
      const { status, json: body } = await api.call("POST", "/v1/config?dryRun=true", { json, headers });
      return [status, body["reason"]];
    };
    // A 409 shows that the request passed the ETag check and reached the fake apply, which refuses it.
    for (const good of [etag, `"other", ${etag}`, `${etag},"other"`, "*", ` ${etag} `]) {
      expect([good, await statusAndReason(good)]).toEqual([good, [409, "immutable"]]);
    }
    for (const stale of ['"other"', `W/${etag}`, '"a", "b"', '""']) {
      expect([stale, await statusAndReason(stale)]).toEqual([stale, [412, "changed-in-between"]]);
    }
    for (const none of [etag.replaceAll('"', ""), '"', "a, b"]) {
      expect([none, await statusAndReason(none)]).toEqual([none, [400, "invalid-header"]]);
    }
  });
});

test("GET /v1/config redacts secrets for non-admins, and is 404 without a document", async () => {
  const { call, state } = await fakeApi();
  expect((await call("GET", "/v1/config")).status).toBe(404);
  putInService(state);
  expect((await call("GET", "/v1/config", { as: operatorCaller("operator") })).json["document"]).toBe("(redacted)");
  expect((await call("GET", "/v1/config", { as: operatorCaller("admin") })).json["document"]).toBe(SINGLE);
});

describe("operations", () => {
  test("follows an operation until it ends", async () => {
    const { call, state } = await fakeApi();
    const started = state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    if (!started.ok) throw new Error("busy");
    const following = call("GET", `/v1/operations/${started.value.id}?follow=true`, { as: operatorCaller("readonly") });
    await Bun.sleep(20);
    state.operations.message(started.value.id, "waiting", 2);
    await Bun.sleep(20);
    state.operations.end(started.value.id, { phase: "succeeded" }, 3);
    const lines = (await following).text
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as { phase: string });
    expect(lines.at(0)?.phase).toBe("running");
    expect(lines.at(-1)?.phase).toBe("succeeded");
    expect((await call("GET", "/v1/operations/none?follow")).status).toBe(404);
  });

  test("lists operations in pages, newest first", async () => {
    const { call, state } = await fakeApi();
    const ids = [1, 2, 3, 4].map((atMs) => {
      const started = state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs });
      return started.ok ? state.operations.end(started.value.id, { phase: "succeeded" }, atMs).id : "";
    });
    const page = (...at: readonly number[]) => at.map((each) => expect.objectContaining({ id: ids[each] }));
    expect((await call("GET", "/v1/operations?limit=2")).json).toEqual({ operations: page(3, 2), next: ids[2] });
    expect((await call("GET", `/v1/operations?limit=2&after=${ids[2]}`)).json).toEqual({ operations: page(1, 0) });
    expect((await call("GET", "/v1/operations?after=none")).status).toBe(404);
    expect((await call("GET", "/v1/operations?limit=0")).status).toBe(400);
  });

  test("retries only a failed bootstrap", async () => {
    const { call, state, pokes } = await fakeApi();
    const run = (kind: "apply" | "bootstrap") => {
      const started = state.operations.begin({ kind, requester: { kind: "document" }, version: "1", atMs: 1 });
      if (!started.ok) throw new Error("busy");
      return started.value.id;
    };
    const id = run("bootstrap");
    expect((await call("POST", `/v1/operations/${id}/retry`)).json["reason"]).toBe("busy");
    state.operations.end(id, { phase: "failed", failureReason: "x" }, 2);
    expect((await call("POST", `/v1/operations/${id}/retry`)).status).toBe(200);
    expect(pokes.count).toBe(1);
    const apply = run("apply");
    state.operations.end(apply, { phase: "failed", failureReason: "x" }, 2);
    expect((await call("POST", `/v1/operations/${apply}/retry`)).json["reason"]).toBe("not-retryable");
    expect((await call("POST", "/v1/operations/none/retry")).status).toBe(404);
  });
});

describe("events and audit", () => {
  test.each(["events", "audit"])("%s: since returns all entries, and limit and after paginate", async (route) => {
    const { call, state } = await fakeApi();
    for (let atMs = 1; atMs <= 2_500; atMs += 1) {
      if (route === "events") state.events.add({ atMs, kind: "a", severity: "info", message: "" });
      else state.audit.add({ atMs, requester: { kind: "local" }, route: "POST /", status: 200, outcome: "done" });
    }
    const numbers = async (query: string): Promise<readonly number[]> =>
      [...(await call("GET", `/v1/${route}?${query}`)).text.matchAll(/"seq":(\d+)/g)].map(([, seq]) => Number(seq));
    expect(await numbers("since=1970-01-01T00:00:00.101Z")).toHaveLength(2_400);
    expect(await numbers("since=100")).toHaveLength(2_400);
    expect(await numbers("")).toHaveLength(1_000);
    expect(await numbers("limit=2")).toEqual([2_499, 2_500]);
    expect(await numbers("after=0&limit=2")).toEqual([1, 2]);
    expect(await numbers("after=2499&limit=2")).toEqual([2_500]);
    expect(await numbers("since=1970-01-01T00:00:02Z&limit=1")).toEqual([2_000]);
    for (const query of ["after=x", "limit=10001"])
      expect((await call("GET", `/v1/${route}?${query}`)).status).toBe(400);
  });

  test("streams NDJSON from a sequence number and follows until the client disconnects", async () => {
    const { call, state } = await fakeApi();
    state.events.add({ atMs: 1, kind: "a", severity: "info", message: "one" });
    state.events.add({ atMs: 2, kind: "b", severity: "info", message: "two" });
    expect((await call("GET", "/v1/events?since=1")).text).toContain("two");
    expect((await call("GET", "/v1/events?since=1")).text).not.toContain("one");
    expect((await call("GET", "/v1/events?since=1970-01-01T00:00:00.002Z")).text).not.toContain("one");
    expect((await call("GET", "/v1/events?since=15m")).text).toBe("");
    expect((await call("GET", "/v1/events?since=x")).status).toBe(400);
    const gone = new AbortController();
    const following = call("GET", "/v1/events?follow=true", { signal: gone.signal });
    await Bun.sleep(20);
    state.events.add({ atMs: 3, kind: "c", severity: "info", message: "three" });
    await Bun.sleep(20);
    gone.abort();
    expect((await following).text.trim().split("\n")).toHaveLength(3);
  });
});

describe("services", () => {
  const units = { "k0scontroller.service": { activeState: "active" }, "corium-apid.service": {} };

  test("lists the known services, omitting those that are not installed", async () => {
    const { call } = await fakeApi({ units });
    const { json } = await call("GET", "/v1/services");
    const names = (json["services"] as { unit: string }[]).map(({ unit }) => unit);
    expect(names).toEqual(["k0scontroller.service", "corium-apid.service", "corium-bootstrap.service"]);
  });

  test("restarts only k0s: 403 for other services, 404 for unknown ones, busy during an operation", async () => {
    const { call, fake, state } = await fakeApi({ units });
    const restart = (unit: string) => call("POST", `/v1/services/${unit}/restart`, { as: operatorCaller("operator") });
    expect((await restart("k0scontroller")).status).toBe(200);
    expect(fake.calls).toContain("systemd.restart k0scontroller.service");
    expect((await restart("corium-apid.service")).status).toBe(403);
    expect((await restart("sshd")).status).toBe(404);
    expect((await restart("k0sworker")).status).toBe(404);
    state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    expect((await restart("k0scontroller")).json["reason"]).toBe("busy");
  });
});

describe("GET /v1/config/previous", () => {
  const add = (state: NodeStateStore, text: string) =>
    state.documents.add({ text, atMs: 1, requester: { kind: "console" }, origin: "apply" });

  test("returns the newest older document that differs and has a role, to admins only, and audits the read", async () => {
    const { call, state } = await fakeApi();
    expect((await call("GET", "/v1/config/previous")).json["reason"]).toBe("no-previous");
    add(state, "role: single\ncluster: {name: a}\n");
    add(state, "install: {disk: {serial: A}}\n");
    add(state, SINGLE);
    putInService(state);
    add(state, "role: single\ncluster: {name: later}\n");
    const { status, json } = await call("GET", "/v1/config/previous", { as: operatorCaller("admin") });
    expect([status, json["document"], json["by"]]).toEqual([
      200,
      "role: single\ncluster: {name: a}\n",
      "somebody at the console",
    ]);
    expect(state.audit.last(1)).toMatchObject([{ route: "GET /v1/config/previous", requester: { name: "alice" } }]);
    expect((await call("GET", "/v1/config/previous", { as: operatorCaller("operator") })).status).toBe(403);
  });
});

describe("reboot", () => {
  test("responds before rebooting, and leaves the operation open for the next boot", async () => {
    const programs = { systemctl: () => "" };
    const { call, fake, state } = await fakeApi({ programs });
    const response = await call("POST", "/v1/lifecycle/reboot", { as: operatorCaller("admin") });
    expect(response.status).toBe(202);
    expect(fake.calls).not.toContain("exec systemctl --no-block reboot");
    await Bun.sleep(20);
    expect(fake.calls).toContain("exec systemctl --no-block reboot");
    expect(state.operations.running()?.kind).toBe("reboot");
    expect((await call("POST", "/v1/lifecycle/reboot")).json["rebooting"]).toBe(true);
  });

  test("is refused during an apply or provisioning", async () => {
    const api = await fakeApi({ programs: { systemctl: () => "" } });
    const started = api.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    expect((await api.call("POST", "/v1/lifecycle/reboot")).json["reason"]).toBe("busy");
    if (started.ok) api.state.operations.end(started.value.id, { phase: "failed" }, 2);
    api.state.operations.begin({ kind: "bootstrap", requester: { kind: "document" }, version: "1", atMs: 3 });
    api.bootstrap = "running";
    expect((await api.call("POST", "/v1/lifecycle/reboot")).json["reason"]).toBe("busy");
    api.bootstrap = "waiting";
    expect((await api.call("POST", "/v1/lifecycle/reboot")).status).toBe(202);
  });
});

describe("shutdown", () => {
  test("responds before powering off", async () => {
    const { call, state, fake } = await fakeApi({ programs: { systemctl: () => "" } });
    const response = await call("POST", "/v1/lifecycle/shutdown", { as: operatorCaller("admin") });
    expect([response.status, response.json["shuttingDown"]]).toEqual([202, true]);
    expect(state.operations.running()?.kind).toBe("shutdown");
    await Bun.sleep(0);
    for (let tries = 0; tries < 100 && !fake.calls.some((each) => each.includes("poweroff")); tries++)
      await Bun.sleep(10);
    expect(fake.calls).toContain("exec systemctl --no-block poweroff");
  });
});

describe("routing", () => {
  test("gives a reason for a wrong method but none for an unknown path, which is how cctl detects an older node", async () => {
    const api = await fakeApi();
    const wrongMethod = await api.call("PUT", "/v1/operations/x");
    expect([wrongMethod.status, wrongMethod.json["reason"]]).toEqual([405, "method"]);
    const unknownPath = await api.call("GET", "/v1/operations/x/");
    expect([unknownPath.status, unknownPath.json["reason"]]).toEqual([404, undefined]);
  });

  test("decodes a parameter exactly once", async () => {
    const { text } = await (await fakeApi()).call("POST", "/v1/luks/x%2Fy%2561/recovery", { json: {} });
    expect(text).toContain("x/y%61");
  });
});

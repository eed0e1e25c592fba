import { describe, expect, test } from "bun:test";
import { DOCUMENTED_ROUTES, type DocumentedRoute } from "../../test/openapi/openapi-document.ts";
import { type FakeApiCallOptions, fakeApi } from "../../test/support/fake-api.ts";
import { supportsDryRun } from "./dry-run.ts";

/** Sends one request to a new node, and returns the response with everything that the request did there. */
async function send(route: DocumentedRoute, query: string, options: FakeApiCallOptions = { json: {} }) {
  let hostCalls = 0;
  const { call, state } = await fakeApi({ onCall: () => void (hostCalls += 1) });
  hostCalls = 0;
  const path = route.path.replace(":unit", "k0scontroller").replace(/:\w+/, "x");
  const as = route.role === "sender" ? { as: { kind: "sender", name: "n2" } as const } : {};
  const { status, json } = await call(route.method, `${path}${query}`, { ...options, ...as });
  const audit = state.audit.last().map((row) => [row.route, row.status, row.outcome]);
  return {
    status,
    json: { error: json["error"], reason: json["reason"] },
    audit,
    effects: { hostCalls, events: state.events.last().map(({ kind }) => kind) },
  };
}

const REFUSED = { status: 400, effects: { hostCalls: 0, events: [] } };
const CHANGING = DOCUMENTED_ROUTES.filter(({ method }) => method !== "GET");

describe.each(CHANGING.map((route) => [`${route.method} ${route.path}`, route] as const))("%s", (_name, route) => {
  if (!supportsDryRun(route))
    test("refuses dryRun=true and does nothing", async () => {
      for (const query of ["?dryRun=true", "?dryRun"]) {
        expect(await send(route, query)).toMatchObject({
          ...REFUSED,
          json: {
            error: expect.stringMatching(
              /(does not support dry runs|dryRun is not supported here).*nothing was changed/,
            ),
          },
        });
      }
    });

  test("refuses other spellings and values of dryRun and does nothing", async () => {
    for (const query of ["?dry-run=true", "?dryrun", "?dryRun[]=true", "?dryRun=All", "?dryRun=false&dryRun=true"]) {
      expect(await send(route, query)).toMatchObject({ ...REFUSED, json: { reason: "invalid-query" } });
    }
  });

  test("treats and audits dryRun=false like a request without dryRun", async () => {
    expect(await send(route, "?dryRun=false")).toEqual(await send(route, ""));
  });

  if (route.bytes === undefined)
    test("refuses dryRun in the body", async () => {
      if (route.body !== undefined) {
        const issues = route.body.schema.safeParse({ dryRun: true }).error?.issues;
        expect(issues).toContainEqual(expect.objectContaining({ code: "unrecognized_keys", keys: ["dryRun"] }));
        return;
      }
      for (const options of [{ json: { dryRun: true } }, { text: "dry_run=1" }]) {
        expect(await send(route, "", options)).toMatchObject({ ...REFUSED, json: { reason: "dry-run" } });
      }
    });
});

test("the audit log distinguishes a refused dry run of a reboot from a reboot", async () => {
  const reboot = CHANGING.find(({ id }) => id === "reboot");
  if (reboot === undefined) throw new Error("there is no route that reboots");
  expect((await send(reboot, "?dryRun=true")).audit).toEqual([["POST /v1/lifecycle/reboot?dryRun", 400, "dry-run"]]);
  expect(await send(reboot, "?dryRun=false", { json: { dryRun: false } })).toMatchObject({
    audit: [["POST /v1/lifecycle/reboot", 202, "done"]],
    effects: { events: ["reboot"] },
  });
});

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { DiskReplacementPlan } from "../../../provision/storage/replace-plan.ts";
import { err, ok } from "../../../lib/core/result.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import type { ApiServices } from "../services.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const plan: DiskReplacementPlan = {
  findings: [],
  steps: [
    {
      kind: "raid:add",
      id: "raid:data:replace:1:add",
      title: "add disk",
      name: "data",
      uuid: "u",
      member: { path: "/dev/vdc", identity: { sizeBytes: 1 } },
      destroys: [{ sizeBytes: 1 }],
    },
  ],
};

function fakeDiskService(more: Partial<ApiServices["disks"]> = {}): { asked: unknown[]; disks: ApiServices["disks"] } {
  const asked: unknown[] = [];
  return {
    asked,
    disks: {
      plan: async (request) => {
        asked.push(request);
        return ok(plan);
      },
      begin: () => {
        asked.push("begun");
        return { kind: "begun", operation: "op1", ended: Promise.resolve() };
      },
      ...more,
    },
  };
}

const body = { array: "data", old: "B", new: "C" };

describe("POST /v1/disks/replace", () => {
  test("plans the replacement, and starts it unless it is a dry run", async () => {
    const { asked, disks } = fakeDiskService();
    const { call } = await fakeApi({ disks });
    const steps = [{ id: "raid:data:replace:1:add", title: "add disk" }];
    const dry = await call("POST", "/v1/disks/replace?dryRun=true", { json: body });
    expect([dry.status, dry.json]).toEqual([200, { status: "planned", steps, warnings: [] }]);
    expect(asked).toEqual([{ ...body, isWipeAllowed: false }]);
    const response = await call("POST", "/v1/disks/replace", { json: { ...body, wipe: true } });
    expect([response.status, response.json]).toEqual([
      202,
      { status: "replacing", steps, warnings: [], operation: "op1" },
    ]);
    expect(asked.slice(1)).toEqual([{ ...body, isWipeAllowed: true }, "begun"]);
  });

  test("lists every problem of a refused plan and starts nothing", async () => {
    const problem = { severity: "error", code: "in-use", path: "new", message: "disk is in use" } as const;
    const { asked, disks } = fakeDiskService({ plan: async () => ok({ findings: [problem], steps: [] }) });
    const { call } = await fakeApi({ disks });
    const refused = await call("POST", "/v1/disks/replace", { json: body });
    expect([refused.status, refused.json["reason"], refused.json["problems"]]).toEqual([409, "refused", [problem]]);
    expect(asked).toEqual([]);
  });

  test("refuses when busy, not in service, the disks are unreadable, the body is invalid or the role is too low", async () => {
    const busy = fakeDiskService({
      begin: () => ({ kind: "busy", operation: "op0", message: "operation op0 (apply) is running; wait for it" }),
    });
    const first = await (await fakeApi({ disks: busy.disks })).call("POST", "/v1/disks/replace", { json: body });
    expect([first.status, first.json["operation"]]).toEqual([409, "op0"]);
    const statuses = [
      ["no-baseline", 409],
      ["lsblk", 503],
    ] as const;
    for (const [code, status] of statuses) {
      const { disks } = fakeDiskService({ plan: async () => err({ code, message: "no" }) });
      const { call } = await fakeApi({ disks });
      expect((await call("POST", "/v1/disks/replace", { json: body })).status).toBe(status);
    }
    const { call } = await fakeApi(fakeDiskService());
    expect((await call("POST", "/v1/disks/replace", { json: { ...body, force: true } })).status).toBe(400);
    expect((await call("POST", "/v1/disks/replace?dryRun=maybe", { json: body })).status).toBe(400);
    expect((await call("POST", "/v1/disks/replace", { json: body, as: operatorCaller("operator") })).status).toBe(403);
  });
});

import { beforeAll, describe, expect, test } from "bun:test";

import { realRandom } from "../../../lib/host/random.ts";
import { createOperatorCa } from "../../../lib/pki/issue.ts";
import { fakeApi, readFakeClaimCode, operatorCaller } from "../../../test/support/fake-api.ts";
import type { FakeApi } from "../../../test/support/fake-api.ts";
import type { FakeProgram } from "../../../test/support/fake-host.ts";
import { localAdminIdentity } from "../caller.ts";

const NOW = Date.UTC(2026, 0, 1);
const YEAR_MS = 365 * 86_400_000;
const iso = (ms: number): string => new Date(ms).toISOString();

let operatorCA = "";
beforeAll(async () => {
  operatorCA = (await createOperatorCa({ commonName: "ops", nowMs: NOW, random: realRandom })).certificate;
});

/** Like the real timedatectl(1), this fake refuses to set the time while timesyncd runs. */
const timedatectl: FakeProgram = ({ argv }, fake) => {
  if (argv[1] !== "set-time") return "no\n";
  if (fake.unitTable.get("systemd-timesyncd.service")?.activeState === "active") {
    return { exitCode: 1, stderr: "Failed to set time: Automatic time synchronization is enabled\n" };
  }
  fake.setNow(Number(argv[2]?.slice(1)) * 1000);
  return "";
};

/** Creates a machine whose image was built a year before NOW. */
async function createMachine(nowMs: number): Promise<FakeApi> {
  const api = await fakeApi({
    nowMs,
    programs: { timedatectl, touch: () => "" },
    units: { "systemd-timesyncd.service": { activeState: "active" } },
  });
  api.fake.put("/usr/lib/clock-epoch", "", { mtimeMs: NOW - YEAR_MS });
  return api;
}

const isNear = ({ fake }: FakeApi, ms: number): boolean => Math.abs(fake.clock.nowMs() - ms) < 5_000;

describe("a machine without a clock battery or NTP server", () => {
  test("accepts a time from an admin and restarts timesyncd", async () => {
    const api = await createMachine(0);
    const time = iso(NOW);
    expect((await api.call("GET", "/v1/time")).json).toEqual({ now: iso(0), synchronized: false });
    const set = await api.call("POST", "/v1/time", { json: { time }, as: operatorCaller("admin") });
    expect([set.status, set.json["synchronized"], isNear(api, NOW)]).toEqual([200, false, true]);
    expect(api.fake.unitTable.get("systemd-timesyncd.service")?.activeState).toBe("active");
    const messages = api.state.events.last().map(({ message }) => message);
    expect(messages).toEqual([expect.stringContaining("the clock was changed from 1970-01-01T00:00Z to 2026-01-01")]);
    // From now on, the node trusts no earlier time.
    expect(api.state.meta.timeFloorMs()).toBeGreaterThanOrEqual(NOW);
  });

  test("takes the time from a successful claim", async () => {
    const api = await createMachine(0);
    const json = { code: readFakeClaimCode(api.fake), operatorCA, document: "role: single\n" };
    const headers = { "corium-time": iso(NOW) };
    const wrong = { ...json, code: "AAAA-AAAA" };
    await api.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json: wrong, headers });
    expect(api.fake.clock.nowMs()).toBeLessThan(5_000);
    expect((await api.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json, headers })).status).toBe(200);
    expect(isNear(api, NOW)).toBe(true);
    expect(api.state.claim.get()?.atMs).toBeGreaterThanOrEqual(NOW);
  });

  test("accepts a CA once the claim has corrected a clock that was years ahead", async () => {
    const api = await createMachine(NOW + 60 * YEAR_MS);
    const json = { code: readFakeClaimCode(api.fake), operatorCA };
    const enroll = (headers = {}) => api.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json, headers });
    const refused = await enroll();
    expect([refused.status, refused.json["error"]]).toEqual([
      400,
      expect.stringContaining("this node's clock says 2085"),
    ]);
    expect((await enroll({ "corium-time": iso(NOW) })).status).toBe(200);
  });
});

describe("the time sent with a claim is ignored", () => {
  const claim = (api: FakeApi, time: string) =>
    api.call("POST", "/v1/enroll", {
      as: { kind: "unclaimed" },
      json: { code: readFakeClaimCode(api.fake), operatorCA },
      headers: { "corium-time": time },
    });

  test("when NTP is synchronized, the clocks agree, or the time is invalid", async () => {
    const synced = await createMachine(NOW);
    synced.fake.put("/run/systemd/timesync/synchronized", "");
    for (const [api, time] of [
      [synced, iso(NOW + YEAR_MS)],
      [await createMachine(NOW), iso(NOW + 30_000)],
      [await createMachine(NOW), "yesterday"],
      [await createMachine(NOW), iso(0)],
    ] as const) {
      expect((await claim(api, time)).status).toBe(200);
      expect(isNear(api, NOW)).toBe(true);
    }
  });

  test("when cluster certificates may have been issued with the node's clock", async () => {
    const api = await createMachine(NOW);
    const started = api.state.operations.begin({
      kind: "bootstrap",
      requester: { kind: "local" },
      version: "1",
      atMs: NOW,
    });
    if (!started.ok) throw new Error("no operation");
    const step = { id: "clock", title: "verify the system clock" };
    api.state.operations.step(started.value.id, { ...step, state: "done" }, NOW);
    expect((await claim(api, iso(NOW + YEAR_MS))).status).toBe(200);
    expect(isNear(api, NOW)).toBe(true);
  });
});

describe("refusals to set the time", () => {
  const post = async (api: FakeApi, time: string, as = operatorCaller("admin")) => {
    const { status, json } = await api.call("POST", "/v1/time", { json: { time }, as });
    return [status, json["reason"], json["error"]];
  };

  test("refuses a synchronized clock, a time before the image was built, and (except at the console) a time before a confirmed one", async () => {
    const api = await createMachine(NOW + YEAR_MS);
    api.state.meta.raiseTimeFloor(NOW + YEAR_MS);
    expect(await post(api, iso(0))).toEqual([409, "too-early", expect.stringMatching(/1970-01-01.*2025-01-01/)]);
    expect(await post(api, iso(NOW))).toEqual([409, "time-floor", expect.stringMatching(/2026-01-01.*2027-01-01/)]);
    expect(await post(api, "now")).toEqual([400, expect.anything(), expect.anything()]);
    expect((await post(api, iso(NOW), localAdminIdentity("console")))[0]).toBe(200);
    expect([isNear(api, NOW), api.state.meta.timeFloorMs() < NOW + 5_000]).toEqual([true, true]);
    api.fake.put("/run/systemd/timesync/synchronized", "");
    expect((await post(api, iso(NOW + YEAR_MS), localAdminIdentity("console")))[1]).toBe("synchronized");
  });

  test("lets the console revoke a confirmed time that was far in the future", async () => {
    const api = await createMachine(NOW);
    api.fake.put("/run/systemd/timesync/synchronized", "");
    api.state.meta.raiseTimeFloor(NOW + YEAR_MS);
    expect((await post(api, iso(NOW)))[1]).toBe("synchronized");
    expect((await api.call("GET", "/v1/time")).json["latest"]).toBe(iso(NOW + YEAR_MS));
    expect((await post(api, iso(NOW), localAdminIdentity("console")))[0]).toBe(200);
    expect((await api.call("GET", "/v1/time")).json["latest"]).toBeUndefined();
  });

  test("passes on systemd's error when it cannot set the clock", async () => {
    const api = await createMachine(0);
    api.fake.programs.set("timedatectl", ({ argv }) =>
      argv[1] === "set-time" ? { exitCode: 1, stderr: "Failed to set time: no\n" } : "no\n",
    );
    expect(await post(api, iso(NOW))).toEqual([503, "clock", "failed to set the clock: Failed to set time: no"]);
    expect(api.fake.unitTable.get("systemd-timesyncd.service")?.activeState).toBe("active");
  });
});

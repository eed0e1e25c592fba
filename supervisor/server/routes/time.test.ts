import { beforeAll, describe, expect, test } from "bun:test";

import { realRandom } from "../../../lib/host/random.ts";
import { mintAuthority } from "../../../lib/pki/issue.ts";
import { fakeApi, fakeCode, operator } from "../../../test/support/fake-api.ts";
import type { FakeApi } from "../../../test/support/fake-api.ts";
import type { FakeProgram } from "../../../test/support/fake-host.ts";
import { localCaller } from "../caller.ts";

const NOW = Date.UTC(2026, 0, 1);
const YEAR_MS = 365 * 86_400_000;
const iso = (ms: number): string => new Date(ms).toISOString();

let operatorCA = "";
beforeAll(async () => {
  operatorCA = (await mintAuthority({ commonName: "ops", nowMs: NOW, random: realRandom })).certificate;
});

/** As timedatectl(1) does it: not while a time service runs. */
const timedatectl: FakeProgram = ({ argv }, fake) => {
  if (argv[1] !== "set-time") return "no\n";
  if (fake.unitTable.get("systemd-timesyncd.service")?.activeState === "active") {
    return { exitCode: 1, stderr: "Failed to set time: Automatic time synchronization is enabled\n" };
  }
  fake.setNow(Number(argv[2]?.slice(1)) * 1000);
  return "";
};

/** Its image was built a year ago. */
async function machine(nowMs: number): Promise<FakeApi> {
  const api = await fakeApi({
    nowMs,
    programs: { timedatectl, touch: () => "" },
    units: { "systemd-timesyncd.service": { activeState: "active" } },
  });
  api.fake.put("/usr/lib/clock-epoch", "", { mtimeMs: NOW - YEAR_MS });
  return api;
}

const isNear = ({ fake }: FakeApi, ms: number): boolean => Math.abs(fake.clock.nowMs() - ms) < 5_000;

describe("a machine without battery and time server", () => {
  test("took no time from anybody: its clock is set, and the time service goes on", async () => {
    const api = await machine(0);
    const time = iso(NOW);
    expect((await api.call("GET", "/v1/time")).json).toEqual({ now: iso(0), synchronized: false });
    const set = await api.call("POST", "/v1/time", { json: { time }, as: operator("admin") });
    expect([set.status, set.json["synchronized"], isNear(api, NOW)]).toEqual([200, false, true]);
    expect(api.fake.unitTable.get("systemd-timesyncd.service")?.activeState).toBe("active");
    const said = api.state.events.last().map(({ message }) => message);
    expect(said).toEqual([expect.stringContaining("the clock said 1970-01-01T00:00Z and was set to 2026-01-01")]);
    // From then on no clock is believed that says less.
    expect(api.state.meta.timeFloorMs()).toBeGreaterThanOrEqual(NOW);
  });

  test("has the time of whoever claims it", async () => {
    const api = await machine(0);
    const json = { code: fakeCode(api.fake), operatorCA, document: "role: single\n" };
    const headers = { "corium-time": iso(NOW) };
    const wrong = { ...json, code: "AAAA-AAAA" };
    await api.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json: wrong, headers });
    expect(api.fake.clock.nowMs()).toBeLessThan(5_000);
    expect((await api.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json, headers })).status).toBe(200);
    expect(isNear(api, NOW)).toBe(true);
    expect(api.state.claim.get()?.atMs).toBeGreaterThanOrEqual(NOW);
  });

  test("years ahead it called the claimer's CA ended", async () => {
    const api = await machine(NOW + 60 * YEAR_MS);
    const json = { code: fakeCode(api.fake), operatorCA };
    const enroll = (headers = {}) => api.call("POST", "/v1/enroll", { as: { kind: "unclaimed" }, json, headers });
    const refused = await enroll();
    expect([refused.status, refused.json["error"]]).toEqual([
      400,
      expect.stringContaining("by this node's clock it is 2085"),
    ]);
    expect((await enroll({ "corium-time": iso(NOW) })).status).toBe(200);
  });
});

describe("the claimer's time is not taken", () => {
  const claim = (api: FakeApi, time: string) =>
    api.call("POST", "/v1/enroll", {
      as: { kind: "unclaimed" },
      json: { code: fakeCode(api.fake), operatorCA },
      headers: { "corium-time": time },
    });

  test("when a time server keeps the clock, when both agree, and when it makes no sense", async () => {
    const synced = await machine(NOW);
    synced.fake.put("/run/systemd/timesync/synchronized", "");
    for (const [api, time] of [
      [synced, iso(NOW + YEAR_MS)],
      [await machine(NOW), iso(NOW + 30_000)],
      [await machine(NOW), "yesterday"],
      [await machine(NOW), iso(0)],
    ] as const) {
      expect((await claim(api, time)).status).toBe(200);
      expect(isNear(api, NOW)).toBe(true);
    }
  });

  test("when certificates of its cluster may have been made by its clock", async () => {
    const api = await machine(NOW);
    const begun = api.state.operations.begin({
      kind: "bootstrap",
      requester: { kind: "local" },
      version: "1",
      atMs: NOW,
    });
    if (!begun.ok) throw new Error("no operation");
    const step = { id: "clock", title: "make sure of the time" };
    api.state.operations.step(begun.value.id, { ...step, state: "done" }, NOW);
    expect((await claim(api, iso(NOW + YEAR_MS))).status).toBe(200);
    expect(isNear(api, NOW)).toBe(true);
  });
});

describe("what is refused, with both times", () => {
  const post = async (api: FakeApi, time: string, as = operator("admin")) => {
    const { status, json } = await api.call("POST", "/v1/time", { json: { time }, as });
    return [status, json["reason"], json["error"]];
  };

  test("a clock that a time server keeps; a time before the image; one before a confirmed time, but for the console", async () => {
    const api = await machine(NOW + YEAR_MS);
    api.state.meta.raiseTimeFloor(NOW + YEAR_MS);
    expect(await post(api, iso(0))).toEqual([409, "too-early", expect.stringMatching(/1970-01-01.*2025-01-01/)]);
    expect(await post(api, iso(NOW))).toEqual([409, "time-floor", expect.stringMatching(/2026-01-01.*2027-01-01/)]);
    expect(await post(api, "now")).toEqual([400, expect.anything(), expect.anything()]);
    expect((await post(api, iso(NOW), localCaller("console")))[0]).toBe(200);
    expect([isNear(api, NOW), api.state.meta.timeFloorMs() < NOW + 5_000]).toEqual([true, true]);
    api.fake.put("/run/systemd/timesync/synchronized", "");
    expect((await post(api, iso(NOW + YEAR_MS), localCaller("console")))[1]).toBe("synchronized");
  });

  test("certificates had ended for good, once a clock years ahead was confirmed: the console takes that back", async () => {
    const api = await machine(NOW);
    api.fake.put("/run/systemd/timesync/synchronized", "");
    api.state.meta.raiseTimeFloor(NOW + YEAR_MS);
    expect((await post(api, iso(NOW)))[1]).toBe("synchronized");
    expect((await api.call("GET", "/v1/time")).json["latest"]).toBe(iso(NOW + YEAR_MS));
    expect((await post(api, iso(NOW), localCaller("console")))[0]).toBe(200);
    expect((await api.call("GET", "/v1/time")).json["latest"]).toBeUndefined();
  });

  test("systemd's own words when it can't set it", async () => {
    const api = await machine(0);
    api.fake.programs.set("timedatectl", ({ argv }) =>
      argv[1] === "set-time" ? { exitCode: 1, stderr: "Failed to set time: no\n" } : "no\n",
    );
    expect(await post(api, iso(NOW))).toEqual([503, "clock", "the clock could not be set: Failed to set time: no"]);
    expect(api.fake.unitTable.get("systemd-timesyncd.service")?.activeState).toBe("active");
  });
});

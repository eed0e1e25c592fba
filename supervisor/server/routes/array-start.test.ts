/** Tests the confirmed array start with a fake mdadm and invented superblocks. test/qemu/array-cuts uses real ones. */
import { expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { disableDirtyDegradedStart } from "../../../raid/force-start.ts";
import { createInMemoryState } from "../../../state/open.ts";
import { createArrayStartService } from "../../operations/array-start.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import type { StoppedArrayAnswer } from "../../../api/wire.ts";
import { markBootstrapped } from "../../../test/support/status-fixture.ts";

const uuid = "557c5b94:881be2de:bc5f369b:49d8761f";
const PARAMETER = "/sys/module/md_mod/parameters/start_dirty_degraded";
const text =
  "role: single\nraid: [{name: data, level: 6, devices: [{serial: a}, {serial: b}, {serial: c}, {serial: d}]}]\n";
const identity = (serial: string) => ({ serial, sizeBytes: 1 });

type Fields = Readonly<Record<string, string | number>>;
const member = (role: number, more: Fields = {}): Fields => ({
  "Array UUID": uuid,
  "Raid Level": "raid6",
  State: "active",
  Checksum: "2b1a844e - correct",
  Events: 40,
  "Device Role": `Active device ${role}`,
  "Array State": "AAAA (",
  ...more,
});
const threeMembers = (more: Fields = {}) => ({ a: member(0, more), b: member(1, more), c: member(2, more) });

async function createNode(disks: Record<string, Fields>, isRefusing = false) {
  const assembled: string[] = [];
  const host = fakeHost({
    files: { [PARAMETER]: "0" },
    programs: {
      "/usr/lib/corium/arrays": () => ({ exitCode: 1 }),
      tee: ({ argv, stdin }, fake) => {
        fake.put(argv[1] ?? "", typeof stdin === "string" ? stdin : "");
        return "";
      },
      mdadm: ({ argv }, fake) => {
        const fields = Object.entries(disks[argv[2]?.replace("/dev/vd", "") ?? ""] ?? {});
        if (argv[1] === "--examine") return fields.map(([key, value]) => `  ${key} : ${value}\n`).join("");
        assembled.push(`${fake.text(PARAMETER)} ${argv.slice(5).join(" ")}`);
        if (isRefusing) return { exitCode: 1, stderr: "mdadm: busy\n" };
        fake.put(`/dev/disk/by-id/md-uuid-${uuid}`, "");
        return "";
      },
    },
  });
  const state = createInMemoryState();
  state.documents.add({ text, atMs: 1, requester: { kind: "document" }, origin: "apply" });
  state.owned.put({ kind: "raid", name: "data", uuid, disks: ["a", "b", "c", "d"].map(identity) });
  const identities = async () => new Map(Object.keys(disks).map((serial) => [`vd${serial}`, identity(serial)]));
  const inventory = async () => fail("lsblk", "not in this test");
  const api = await fakeApi({ state, arrayStarts: createArrayStartService({ host, state, identities, inventory }) });
  const [shown] = (await api.call("GET", "/v1/arrays/stopped")).json["arrays"] as StoppedArrayAnswer[];
  const start = (query = "", as = operatorCaller("admin")) =>
    api.call("POST", `/v1/arrays/data/start${query}`, { json: { confirmation: shown?.confirmation }, as });
  return { api, host, state, shown, start, assembled };
}

test("starts a confirmed RAID 6 without its stale member, and records that in the audit log", async () => {
  const { api, host, shown, start, assembled } = await createNode({ ...threeMembers(), d: member(3, { Events: 38 }) });
  expect(shown?.explanation.join("\n")).toMatch(/out of date.*: serial d\n.*what may be lost/s);
  expect(assembled).toEqual([]);
  expect((await start()).status).toBe(200);
  expect(assembled).toEqual(["1 --run /dev/vda /dev/vdb /dev/vdc"]);
  expect(host.text(PARAMETER)).toBe("0");
  expect((await api.call("GET", "/v1/audit")).text).toContain("started with 3 of 4 members, after an unclean shutdown");
});

test("reports a failure to create the device-mapper layer on a started array", async () => {
  const { state, start } = await createNode(threeMembers());
  markBootstrapped(state, text);
  expect((await start()).json["problems"]).toEqual([
    expect.stringContaining("failed to prepare an array for mounting"),
  ]);
});

test.each<[string, Record<string, Fields>, StoppedArrayAnswer["start"]]>([
  ["all members, one an event behind", { ...threeMembers(), d: member(3, { Events: 39 }) }, "safe"],
  [
    "one member is an event behind because it failed",
    { ...threeMembers({ "Array State": "AAA. (" }), d: member(3, { Events: 39 }) },
    "at-risk",
  ],
  ["one is being rebuilt", { ...threeMembers(), d: member(3, { "Recovery Offset": "8 sectors" }) }, "at-risk"],
  ["one has a wrong checksum", { ...threeMembers(), d: member(3, { Checksum: "1 - expected 2" }) }, "at-risk"],
  ["one is a spare", { ...threeMembers(), d: member(3, { "Device Role": "spare" }) }, "at-risk"],
  ["one is an unrecorded clone", { ...threeMembers(), x: member(3) }, "at-risk"],
  ["degraded but clean", threeMembers({ State: "clean" }), "safe"],
  ["RAID 5 with the log", threeMembers({ "Raid Level": "raid5", PPL: "2048 sectors" }), "safe"],
  ["RAID 5 without", threeMembers({ "Raid Level": "raid5" }), "at-risk"],
])("classifies the risk of a start: %s", async (_, disks, risk) => {
  expect((await createNode(disks)).shown?.start).toBe(risk);
});

test("does not force stale members in when too few are up to date", async () => {
  const { start, assembled } = await createNode({ ...threeMembers({ Events: 30 }), d: member(3) });
  expect([(await start()).json["reason"], assembled]).toEqual(["too-few-members", []]);
});

test("starts nothing for the operator role, for a dry run, after the members changed, or during a reset", async () => {
  const disks: Record<string, Fields> = threeMembers();
  const { state, start, assembled } = await createNode(disks);
  expect((await start("", operatorCaller("operator"))).status).toBe(403);
  expect((await start("?dryRun=true")).status).toBe(400);
  delete disks["c"];
  expect((await start()).json["reason"]).toBe("changed");
  state.operations.begin({ kind: "reset", requester: { kind: "local" }, version: "1", atMs: 1 });
  expect([(await start()).json["reason"], assembled]).toEqual(["busy", []]);
});

test("restores the kernel's refusal of dirty degraded arrays after a failed start or a daemon crash", async () => {
  const { host, start } = await createNode(threeMembers(), true);
  expect([(await start()).status, host.text(PARAMETER)]).toEqual([503, "0"]);
  host.put(PARAMETER, "1\n");
  await disableDirtyDegradedStart(host);
  expect(host.text(PARAMETER)).toBe("0");
});

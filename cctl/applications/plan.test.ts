import { expect, test } from "bun:test";
import type { ApplicationChange } from "../../api/application-changes.ts";
import type { BackedUpVolume } from "../../api/volume-backup.ts";
import type { Document } from "../../config/document.ts";
import { fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { makeDocument } from "../../test/support/document-fixture.ts";
import type { LiveNode } from "../engine/model.ts";
import type { ApplicationFacts, ApplicationSnapshot } from "./model.ts";
import { planApplications } from "./plan.ts";
import { selectEarlyWorkloads } from "./roll-back.ts";
import { listChangedApplications, selectCopies, selectSettings } from "./select.ts";

const NOW = "2026-03-01T12:00:00Z";
const [V2, V3] = [
  { digest: "two", version: "2.0.0" },
  { digest: "three", version: "3.0.0" },
];
const DB = { name: "shop/db", node: "w1", path: "/v/1" };
const COPY = { ...DB, snapshot: "aaaaaaaa11", at: "2026-03-01T09:00:00Z" };
const UPGRADE = { from: V2, to: V3, copies: [COPY], workloads: [] };

const rollbackAt = (stage: NonNullable<ApplicationChange["rollback"]>["stage"]): ApplicationChange => ({
  from: V3,
  to: V2,
  copies: stage === "stopping" ? [] : [{ ...COPY, snapshot: "bbbbbbbb22" }],
  workloads: [],
  rollback: { copies: [COPY], workloads: [], stage },
});

interface Case extends Partial<ApplicationFacts>, Partial<Pick<ApplicationSnapshot, "records" | "machines">> {
  readonly copies?: ApplicationSnapshot["request"]["copies"];
  readonly rollsBack?: boolean;
  readonly changes?: readonly ApplicationChange[];
  readonly volumes?: readonly BackedUpVolume[];
  readonly schedule?: string | null;
}

function plan({ copies = "all", rollsBack = false, changes = [], volumes = [DB], ...more }: Case = {}) {
  const { schedule = "daily", records = ok([{ name: "shop", changes }]), machines, ...facts } = more;
  const w1 = { label: "w1", status: { volumeBackup: { volumes, ...(schedule && { schedule }) } } } as LiveNode;
  const [from, to] = rollsBack ? [V3, V2] : [V2, V3];
  const found = ok({ volumes: [DB], otherClaims: [], workloads: [] });
  const [planned] = planApplications(
    {
      request: { copies, rollBack: new Set(rollsBack ? ["shop"] : []) },
      applications: [{ name: "shop", from, to, isChanging: true, found, ...facts }],
      records,
      machines: machines ?? new Map([["w1", w1]]),
    },
    Date.parse(NOW),
  );
  return {
    ...planned,
    text: planned?.notes.join("\n"),
    refusal: planned?.problems.map((error) => formatErrorOnOneLine(error)).join("\n"),
    restored: planned?.rollback?.restores.map(({ volume, copy }) => `${volume.path} from ${copy.snapshot}`),
  };
}

const DOWN = fail("kubernetes", "connection refused");

test("finds the add-ons and stacks among the changed fields", () => {
  const paths = ["addons[shop].version", "manifests[shop].files[a.yaml]", "manifests[till]", "volumes.path"];
  const fields = paths.map((path) => ({ path, class: "safe" as const }));
  expect(listChangedApplications([{ fields }])).toEqual(["shop", "till"]);
});

test("an application's settings change with its values, but not with its timeout or address", () => {
  const digestOf = (more: object) => {
    const addons = [{ name: "shop", namespace: "shop", chart: "oci://a.example/shop", version: "1.0.0", ...more }];
    return selectSettings(makeDocument({ role: "single", addons }), "shop")?.digest;
  };
  expect(digestOf({ timeout: "20m", chart: "oci://b.example/shop" })).toBe(digestOf({}) ?? "");
  expect(digestOf({ values: { tag: 2 } })).not.toBe(digestOf({}));
});

test("without copies, gives the age of the last copy and refuses nothing", () => {
  const good = { snapshot: "1", at: COPY.at, sizeBytes: 1, consistency: "paused" } as const;
  expect(plan({ copies: "none", volumes: [{ ...DB, good }] })).toMatchObject({
    text: expect.stringContaining("shop/db on w1: last copy 3h"),
    volumes: [],
  });
  expect(plan({ copies: "none" }).text).toContain("shop/db on w1: no copy");
  expect(plan({ copies: "none", machines: new Map() }).text).toContain("last copy is unknown");
  expect(plan({ copies: "none", found: DOWN, records: DOWN }).refusal).toBe("");
});

test("by default, passes over a machine that makes no backups, but not one that is away", () => {
  const passed = plan({ copies: "backed-up", schedule: null });
  expect(passed).toMatchObject({ refusal: "", volumes: [], text: expect.stringContaining("does not back up") });
  expect(plan({ copies: "backed-up", machines: new Map() }).refusal).toContain("is not available");
});

test("copies by default wherever volumes are backed up, except in a restore or on request", () => {
  const withVolumes = (volumes?: object) => ({ backup: { volumes } }) as Document;
  const [off, on] = [withVolumes(), withVolumes({})];
  const select = (current: Document, next: Document, more = {}, machines: readonly LiveNode[] = []) =>
    selectCopies({ documents: [{ current, next }], skipsBackup: false, ...more }, machines);
  const worker = { status: { volumeBackup: { schedule: "daily" } } } as LiveNode;
  expect([select(on, on), select(off, off, {}, [worker])]).toEqual(["backed-up", "backed-up"]);
  expect([select(off, on), select(on, withVolumes({ beforeChange: true }))]).toEqual(["all", "all"]);
  expect([
    select(off, off),
    select(on, withVolumes({ beforeChange: false }), {}, [worker]),
    select(on, withVolumes({ beforeChange: true }), { skipsBackup: true }),
    select(on, on, { isRestoring: true }),
  ]).toEqual(["none", "none", "none", "none"]);
});

test("copies every volume that is not excluded", () => {
  expect(plan()).toMatchObject({ refusal: "", volumes: [DB], change: { from: V2, to: V3 } });
  const excluded = plan({ volumes: [{ ...DB, isExcluded: true }] });
  expect([excluded.refusal, excluded.change, excluded.text]).toEqual(["", undefined, expect.stringMatching(/excl/)]);
});

test.each<[string, Case]>([
  ["connection refused", { found: DOWN }],
  ["connection refused", { records: DOWN }],
  ["its machine w1 is not available", { machines: new Map() }],
  ["w1 does not back up volumes yet", { schedule: null }],
  ["its directory is missing", { volumes: [] }],
])("refuses a change whose copy cannot be made, and says how to go on: %s", (reason, facts) => {
  expect(plan(facts).refusal).toContain(reason);
  expect(plan(facts).refusal).toContain("pass --no-backup");
});

test("a rollback restores the copies of the version in the file, also after later attempts to fix the upgrade", () => {
  const fix = {
    from: V3,
    to: { digest: "fix", version: "3.0.1" },
    copies: [{ ...COPY, snapshot: "c" }],
    workloads: [],
  };
  const planned = plan({ rollsBack: true, changes: [fix, UPGRADE], to: { ...V2, digest: "other values" } });
  expect(planned).toMatchObject({ refusal: "", restored: ["/v/1 from aaaaaaaa11"], volumes: [DB] });
  expect(planned.text).toContain("changes since 2026-03-01T09:00:00Z are lost; the current data is copied first");
});

test("a rollback takes the newest copies of its settings, and points to those of an earlier attempt", () => {
  const earlier = { ...UPGRADE, copies: [{ ...COPY, snapshot: "c", at: "2026-02-01T00:00:00Z" }] };
  expect(plan({ rollsBack: true, changes: [UPGRADE, earlier] })).toMatchObject({
    restored: ["/v/1 from aaaaaaaa11"],
    text: expect.stringContaining("also have copies from 2026-02-01T00:00:00Z"),
  });
  const undoneMeanwhile = [UPGRADE, rollbackAt("finished"), earlier];
  expect(plan({ rollsBack: true, changes: undoneMeanwhile }).text).not.toContain("also have copies");
});

test("a rollback is refused while the file still has the new version, or for a name that is not installed", () => {
  expect(plan({ rollsBack: true, changes: [UPGRADE], to: V3 }).refusal).toMatch(/no copies.*found: 2\.0\.0/);
  expect(plan({ rollsBack: true, from: undefined }).refusal).toContain("invalid --rollback-data 'shop'");
});

test("a change of only the values is undone only by those exact values", () => {
  const changes = [{ ...UPGRADE, to: { ...V2, digest: "new values" } }];
  expect(plan({ rollsBack: true, changes, to: { ...V2, digest: "new values" } }).refusal).toContain("no copies");
  expect(plan({ rollsBack: true, changes }).restored).toHaveLength(1);
});

test("a rollback is refused if the current data cannot be copied first", () => {
  const volumes = [{ ...DB, isExcluded: true }];
  expect(plan({ rollsBack: true, changes: [UPGRADE], volumes }).refusal).toContain("backup.volumes.exclude");
  expect(plan({ rollsBack: true, changes: [UPGRADE], machines: new Map() }).refusal).toContain("not available");
});

test("a rollback restores into the claim's current volume, or into the kept one of a dropped claim", () => {
  const withVolumes = (current: readonly (typeof DB)[], volumes: readonly BackedUpVolume[]) =>
    plan({
      rollsBack: true,
      changes: [UPGRADE],
      volumes,
      found: ok({ volumes: current, otherClaims: [], workloads: [] }),
    });
  const recreated = { ...DB, path: "/v/2" };
  expect(withVolumes([recreated], [recreated]).restored).toEqual(["/v/2 from aaaaaaaa11"]);
  expect(withVolumes([], [DB]).restored).toEqual(["/v/1 from aaaaaaaa11"]);
  expect(withVolumes([], [])).toMatchObject({ restored: [], text: expect.stringContaining("NOT RESTORED") });
});

test("a finished rollback is not repeated, but can be undone with the newer version in the file", () => {
  const changes = [rollbackAt("finished"), UPGRADE];
  expect(plan({ rollsBack: true, changes, from: V2, isChanging: false }).rollback).toBeUndefined();
  expect(plan({ rollsBack: true, changes, from: V2, to: V3 }).restored).toEqual(["/v/1 from bbbbbbbb22"]);
});

test("an unfinished rollback continues with its own copies, and restores nothing once pods may have started", () => {
  expect(plan({ rollsBack: true, changes: [rollbackAt("restoring")], volumes: [] })).toMatchObject({
    refusal: "",
    restored: ["/v/1 from aaaaaaaa11"],
    rollback: { isContinued: true },
  });
  expect(plan({ rollsBack: true, changes: [rollbackAt("applying"), UPGRADE] }).restored).toEqual([]);
});

test("an unfinished rollback refuses every other apply, unless copies are turned off", () => {
  const changes = [rollbackAt("restoring"), UPGRADE];
  for (const other of [{ isChanging: false }, { rollsBack: true, to: V3 }])
    expect(plan({ changes, ...other }).refusal).toContain("the rollback of the data of shop is unfinished");
  expect(plan({ changes, copies: "none" })).toMatchObject({ refusal: "", abandonsRollback: true });
});

test("once a rollback has applied its settings, any other change may follow and starts its pods", () => {
  const changes = [rollbackAt("applying"), UPGRADE];
  expect(plan({ changes })).toMatchObject({ refusal: "", endsRollback: true, change: { from: V2 } });
  expect(plan({ changes, rollsBack: true, from: V2, to: V3 }).restored).toEqual(["/v/1 from bbbbbbbb22"]);
  expect(plan({ changes, from: V3 }).refusal).toContain("is unfinished");
});

test("a rollback of only the values can be undone too", () => {
  const newer = { ...V2, digest: "new values" };
  const changes = [
    { ...rollbackAt("finished"), from: newer },
    { ...UPGRADE, to: newer },
  ];
  expect(plan({ rollsBack: true, changes, from: V2, to: newer }).restored).toEqual(["/v/1 from bbbbbbbb22"]);
});

test("only StatefulSets and unchanged Deployments start before the old version is applied", () => {
  const toWorkloads = (tag: string) => [
    { id: "StatefulSet shop/db", images: { db: tag } },
    { id: "Deployment shop/web", images: { web: tag } },
    { id: "Deployment shop/cache", images: { cache: "1" }, commandDigest: "same" },
    { id: "Deployment shop/import", images: { import: "1" }, commandDigest: tag },
    { id: "CronJob shop/invoices", images: { send: "1" } },
  ];
  const rollback = { copies: [], workloads: toWorkloads("old"), stage: "applying" } as const;
  expect(selectEarlyWorkloads({ ...UPGRADE, workloads: toWorkloads("new"), rollback })).toEqual([
    { id: "StatefulSet shop/db", images: { db: "old" } },
    { id: "Deployment shop/cache", images: { cache: "1" } },
  ]);
});

// budget: 4200 s
/**
 * Tests an upgrade from this tree to a release with a different renderer and one more migration, the refused upgrades,
 * and a rollback. One VM boots three times; each test continues from the previous one.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ReleaseMetadata } from "../../lib/bundle/model.ts";
import { buildMinimalJsonSchema } from "../../config/json-schema.ts";
import { ensureDevelopmentSigner } from "../../iso/build/signing.ts";
import { version as THIS_VERSION } from "../../lib/core/version.ts";
import { buildTestRelease, buildStubBundle, NEXT_RELEASE_EDITS, NEXT_RELEASE_MARKER } from "./harness/releases.ts";
import { openUpgradeTestNode, UPGRADE_TIMEOUT_MS, SYSCTL_FILE_PATH } from "./harness/upgraded-node.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

setDefaultTimeout(UPGRADE_TIMEOUT_MS);

const SPARE = "data-c";
const directory = mkdtempSync(join(tmpdir(), "corium-upgrade-"));
const { node, start, run, cctl, status, belongings, told } = await openUpgradeTestNode("upgrade", directory, [
  { serial: SPARE, sizeMiB: 512 },
]);
const next = await buildTestRelease(directory, "2.0.0-dev", { edits: NEXT_RELEASE_EDITS });
afterAll(async () => {
  await node.close();
  rmSync(directory, { recursive: true, force: true });
});

/** Prints timings for docs/benchmarks.md. No test depends on them. */
const print = (line: string): void => void process.stdout.write(`${line}\n`);

let before: object = {};
let oldSysctls = "";

const RECEIVED = "cat /sys/class/net/e*/statistics/rx_bytes";

/**
 * Returns a unit's downtime by the node's own journal: from its last stop in the previous boot to its first start in
 * this one.
 */
async function secondsWithout(unit: string): Promise<number> {
  const at = (boot: number, message: string, end: string) =>
    run(`journalctl -b ${boot} -o short-unix -u ${unit} | grep ': ${message} ' | ${end} -n 1 | cut -d' ' -f1`);
  return Math.round(Number(await at(0, "Started", "head")) - Number(await at(-1, "Stopping", "tail")));
}

test("staging transfers at most a quarter of the bundle, and leaves the running system unchanged", async () => {
  await start();
  before = await belongings();
  oldSysctls = await run(`cat ${SYSCTL_FILE_PATH}`);
  const [received, startedMs] = [Number(await run(RECEIVED)), performance.now()];
  const staged = await cctl("upgrade", next.path, "--stage-only", "--yes");
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  expect(staged.exitCode, await told(staged)).toBe(0);
  const [transferredBytes, size] = [Number(await run(RECEIVED)) - received, statSync(next.path).size];
  print(
    `${staged.stdout}${staged.stderr}staged in ${seconds} s; the card received ${transferredBytes} bytes for a bundle of ${size}`,
  );
  expect(transferredBytes).toBeLessThan(size / 4);
  expect(await status()).toMatchObject({
    running: { version: THIS_VERSION },
    target: { version: "2.0.0-dev", digest: next.release.digest, state: "staged" },
  });
  expect(await run("corium bootstate get-primary")).toBe("A");
});

test("the next release is marked good with all state preserved, and renders its change once", async () => {
  const startedMs = performance.now();
  const upgraded = await cctl("upgrade", next.path, "--yes");
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  expect(upgraded.exitCode, await told(upgraded)).toBe(0);
  const [api, k0s] = [await secondsWithout("corium-apid"), await secondsWithout("k0scontroller")];
  print(`${upgraded.stdout}${upgraded.stderr}good after ${seconds} s; ${api} s without the API, ${k0s} s without k0s`);
  expect(await belongings()).toEqual(before);
  const now = await status();
  expect(now).toMatchObject({
    running: { digest: next.release.digest },
    previous: { version: THIS_VERSION },
    failed: [],
  });
  expect([now.target, now.snapshots.length]).toEqual([undefined, 1]);
  expect(JSON.parse(await run("corium bootstate show"))).toMatchObject({ good: "B", booted: "B", primary: "B" });
  expect(await run(`cat ${SYSCTL_FILE_PATH}`)).toContain(NEXT_RELEASE_MARKER);
  await run("systemctl restart corium-apid");
  expect((await cctl("events")).stdout.match(/re-rendered for this release/g)).toHaveLength(1);
});

const later: ReleaseMetadata = { ...next.release, version: "3.0.0-dev", digest: "3".repeat(64) };
const buildStub = (name: string, overrides: Partial<ReleaseMetadata> = {}) =>
  buildStubBundle(join(directory, name), { release: { ...later, ...overrides } });

async function buildCorruptStub(name: string, corrupt: (bytes: Buffer) => Buffer): Promise<string> {
  const path = await buildStub(name);
  writeFileSync(path, corrupt(readFileSync(path)));
  return path;
}

function withoutOverlays(): Promise<string> {
  const { properties, ...schema } = buildMinimalJsonSchema() as { properties: Record<string, unknown> };
  const { wireguard: _gone, ...others } = properties;
  return buildStubBundle(join(directory, "schema"), {
    release: later,
    documentSchema: { ...schema, properties: others },
  });
}

const REFUSED: readonly (readonly [string, () => Promise<string>, RegExp])[] = [
  ["unsigned", () => buildCorruptStub("unsigned", (bytes) => bytes.fill(0, bytes.length - 8)), /has no signature/],
  [
    "signed by another key",
    () =>
      buildStubBundle(join(directory, "stranger"), { release: later }, ensureDevelopmentSigner(join(directory, "key"))),
    /not signed with a key that this node trusts/,
  ],
  ["truncated", () => buildCorruptStub("truncated", (bytes) => bytes.subarray(0, 20_000)), /is truncated/],
  [
    "changed in one bit",
    () => buildCorruptStub("bit", (bytes) => bytes.fill((bytes[9000] ?? 0) ^ 1, 9000, 9001)),
    /modified after/,
  ],
  ["for another architecture", () => buildStub("arm", { architecture: "arm64" }), /is for architecture arm64/],
  [
    "older",
    () => buildStub("older", { version: "1.5.0" }),
    /1\.5\.0 is older than the node's current release, 2\.0\.0-dev/,
  ],
  [
    "from too old a release",
    () => buildStub("far", { minFrom: "2.5.0" }),
    /can only be installed over 2\.5\.0 or later/,
  ],
  ["two minors of k0s ahead", () => buildStub("leap", { k0sVersion: "v1.38.0+k0s.0" }), /more than one minor/],
  [
    "a minor of k0s below",
    () => buildStub("below", { k0sVersion: "v1.35.8+k0s.1" }),
    /is too old to safely use a datastore/,
  ],
  ["too large for the slot", () => buildStub("large", { rootBytes: 2 * 1024 ** 3 }), /needs a root partition of 2 GiB/],
  ["whose schema refuses the document", withoutOverlays, /wireguard \(line 10\): unknown field in that release/],
];

/** Slot A holds the previous release: its boot and root partitions. */
const SLOT = "/dev/disk/by-partlabel/corium-boot-a /dev/disk/by-partlabel/corium-root-a";
const slotWrites = () =>
  run(`for each in ${SLOT}; do set -- $(cat /sys/class/block/$(basename $(readlink $each))/stat); echo $7; done`);
const slotBytes = () => run(`md5sum ${SLOT}`);
let slot = "";

async function expectRefused(path: string, message: RegExp): Promise<void> {
  slot ||= await slotBytes();
  const written = await slotWrites();
  const refused = await cctl("upgrade", path, "--yes");
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringMatching(message)]);
  expect(await slotWrites()).toBe(written);
}

test.each(REFUSED)("a bundle is refused and no sector written: %s", async (_, buildBundle, message) =>
  expectRefused(await buildBundle(), message),
);

test("a bundle is refused while /var is full, and while a change waits to be confirmed", async () => {
  const path = await buildStub("fine");
  await run("fallocate -l $(($(df -B1 --output=avail /var | tail -n 1) - 200000000)) /var/filler");
  await expectRefused(path, /\/var has .* free/);
  await run("rm /var/filler");
  const changed = node.file(
    "changed.yaml",
    (await run("cat /etc/corium/config.yaml")).replace("swappiness: 7", "swappiness: 8"),
  );
  await node.operator.must(
    ["apply", "node1", "--file", changed, "--yes", "--confirm-within", "1h"],
    UPGRADE_TIMEOUT_MS,
  );
  await expectRefused(path, /is awaiting confirmation/);
  await node.operator.must(["cancel", "node1", "--yes"], UPGRADE_TIMEOUT_MS);
});

test("a bundle is refused while a disk is being replaced", async () => {
  const speed = "/proc/sys/dev/raid/speed_limit";
  await run(`echo 1 >${speed}_min; echo 1 >${speed}_max`);
  const replacing = node.operator.must(
    ["disk", "replace", "node1", "data", "--old", "data-b", "--new", SPARE, "--yes"],
    UPGRADE_TIMEOUT_MS,
  );
  await node.until("the replacement", async () => (await node.operations())[0]?.kind.includes("replace"));
  await expectRefused(await buildStub("meanwhile"), /replace\S*\) is still running/);
  await run(`echo 200000 >${speed}_max; echo 200000 >${speed}_min`);
  await replacing;
});

test("the slot is unchanged after all refusals", async () => {
  expect(await slotBytes()).toBe(slot);
});

test("a rollback restores the previous release and its files, and upgrading again needs --retry-failed", async () => {
  await node.operator.must(["backup", "node1", "--file", "newer.age"], UPGRADE_TIMEOUT_MS);
  const rollback = await cctl("rollback", "--yes");
  expect(rollback.exitCode, await told(rollback)).toBe(0);
  expect(await belongings()).toEqual(before);
  expect(await run(`cat ${SYSCTL_FILE_PATH}`)).toBe(oldSysctls);
  expect(await status()).toMatchObject({ running: { version: THIS_VERSION }, failed: [{ version: "2.0.0-dev" }] });
  const again = await cctl(
    "upgrade",
    await buildStubBundle(join(directory, "again"), { release: next.release }),
    "--yes",
  );
  expect([again.exitCode, again.stderr]).toEqual([1, expect.stringMatching(/replaced by a rollback.*--retry-failed/s)]);
});

test("a backup that the newer release made is refused by name", async () => {
  const refused = await cctl("restore", "newer.age", "--yes");
  expect([refused.exitCode, refused.stderr]).toEqual([
    1,
    expect.stringContaining("created by a newer Corium release (2.0.0-dev)"),
  ]);
});

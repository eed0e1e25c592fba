/** Tests that `cctl cluster apply` refuses a machine with the wrong k0s before it writes anything. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { K0S_VERSION } from "./cluster.ts";
import { backUpCluster, replaceMachines } from "./lost-site.ts";
import { enrollMachines } from "./process.ts";
import { type RunningCluster, createRunningCluster } from "./running-cluster.ts";

setDefaultTimeout(300_000);

const RESTORE = "--restore --powered-off m1,m2";
const k0s = (minor: number): string => `v1.${minor}.0+k0s.0`;

async function expectRefusal(site: RunningCluster, flags: string, message: RegExp): Promise<void> {
  const { status, output, events } = await site.apply(flags);
  expect([status, events], output).toEqual([1, []]);
  expect(output).toMatch(message);
}

async function addToFile(site: RunningCluster, name: string, role: "controller" | "worker", version?: string) {
  for (const machine of await enrollMachines(site, [name])) site.file.entries.push({ machine, role });
  site.machine(name).k0sVersion = version;
}

test("a dead controller stays a member until its replacement has an acceptable k0s", async () => {
  const site = await createRunningCluster({ controllers: 3 });
  await replaceMachines(site, site.file.entries.slice(2));
  for (const [version, flags, message] of [
    [k0s(37), "", /release with k0s v1\.36; .*--replace m3 --kubernetes/],
    [k0s(38), " --kubernetes", /within one minor version[^]*release with k0s v1\.36/],
    [k0s(35), " --kubernetes", /older controller cannot join[^]*release with k0s v1\.36/],
  ] as const) {
    site.machine("m3").k0sVersion = version;
    await expectRefusal(site, `--replace m3${flags}`, message);
  }
  site.machine("m3").k0sVersion = "v1.36.9+k0s.0";
  const { status, output } = await site.apply("--replace m3");
  expect([status, output]).toEqual([0, expect.stringContaining(`k0s: ${K0S_VERSION} → v1.36.9+k0s.0, a patch`)]);
});

test("in the middle of an upgrade, a new controller needs the newer version and no consent", async () => {
  const site = await createRunningCluster({ controllers: 2 });
  site.machine("m2").k0sVersion = k0s(37);
  await addToFile(site, "m3", "controller", k0s(38));
  await expectRefusal(site, "--kubernetes", /within one minor version[^]*release with k0s v1\.37/);
  site.machine("m3").k0sVersion = K0S_VERSION;
  await expectRefusal(site, "", /older controller cannot join/);
  site.machine("m3").k0sVersion = k0s(37);
  expect((await site.apply()).status).toBe(0);
});

test("a new controller is refused if its k0s is older than that of one that joins before it", async () => {
  const site = await createRunningCluster({});
  await addToFile(site, "m2", "controller", k0s(37));
  await addToFile(site, "m3", "controller", K0S_VERSION);
  await expectRefusal(site, "--kubernetes", /older controller cannot join[^]*refused by m3/);
});

test("a worker is not reset for a role that its k0s cannot take", async () => {
  const site = await createRunningCluster({ workers: 1 });
  site.machine("m2").k0sVersion = k0s(35);
  site.file.entries = site.file.entries.map(({ machine }) => ({ machine, role: "controller" }));
  await expectRefusal(site, "--replace m2", /older controller cannot join/);
});

test("a new worker is neither newer than a controller nor four minor versions older", async () => {
  const site = await createRunningCluster({});
  await addToFile(site, "m2", "worker", k0s(37));
  await expectRefusal(site, "--kubernetes", /newer than a controller's[^]*release with k0s v1\.36/);
  site.machine("m2").k0sVersion = k0s(32);
  await expectRefusal(site, "", /more than 3 minor versions behind/);
});

test.each([
  [35, "--kubernetes", /release with k0s v1\.35.*--kubernetes/, "a minor version change"],
  [33, "--allow-version-skew", /release with k0s v1\.33.*--allow-version-skew/, "a change of 3 minor versions"],
])("a backup of k0s 1.%d is restored only with %s", async (minor, flag, refusal, kind) => {
  const site = await createRunningCluster({ controllers: 2 });
  await backUpCluster(site, site.file, { k0sVersion: k0s(minor) });
  await replaceMachines(site, site.file.entries);
  await expectRefusal(site, RESTORE, refusal);
  site.machine("m2").k0sVersion = k0s(35);
  await expectRefusal(site, `${RESTORE} ${flag}`, /older controller cannot join[^]*refused by m2/);
  site.machine("m2").k0sVersion = K0S_VERSION;
  const { status, output } = await site.apply(`${RESTORE} ${flag}`);
  expect([status, output]).toEqual([0, expect.stringContaining(`k0s: ${k0s(minor)} → ${K0S_VERSION}, ${kind}`)]);
  expect(output.includes("which is not supported")).toBe(minor === 33);
});

test("the plan of a restore names each surviving worker that is newer than the controller", async () => {
  const site = await createRunningCluster({ workers: 2 });
  await backUpCluster(site, site.file);
  await replaceMachines(site, site.file.entries.slice(0, 1));
  site.machine("m2").k0sVersion = k0s(38);
  const { output } = await site.apply("--restore --powered-off m1 --dry-run");
  expect(output.match(/\w+ has k0s .* newer than its controllers.*/g)).toEqual([
    expect.stringMatching(/^m2 has k0s v1\.38.*cctl rollback m2/),
  ]);
});

test("the plan of an older worker does not read like a downgrade of the cluster", async () => {
  const site = await createRunningCluster({});
  await addToFile(site, "m2", "worker", k0s(35));
  expect((await site.apply("--dry-run")).output).toContain(`k0s: ${k0s(35)}, under controllers with ${K0S_VERSION}\n`);
});

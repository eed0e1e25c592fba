/** Tests single cases of `cctl cluster apply --move all`. random-edits.test.ts adds faults and power losses. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { APPLY_COMMAND, writeClusterFile } from "./cluster-file.ts";
import { powerOff, powerOn } from "./cluster.ts";
import { prepareNewRouter } from "./new-router.ts";
import { type ProcessResult, runProcess } from "./process.ts";
import { createRunningCluster } from "./running-cluster.ts";

setDefaultTimeout(120_000);

async function replaceRouter(options: Parameters<typeof createRunningCluster>[0] = {}) {
  const site = await createRunningCluster({ controllers: 3, workers: 2, hasVip: true, ...options });
  await prepareNewRouter(site, site.file);
  return site;
}

const listRequests = ({ events }: ProcessResult) =>
  events.flatMap(({ machine, kind, isRequested }) =>
    isRequested && !kind.endsWith("confirmed") ? `${kind} ${machine.name}` : [],
  );

function expectRefusal(result: ProcessResult, text: string): void {
  expect({ status: result.status, events: result.events }).toEqual({ status: 1, events: [] });
  expect(result.output).toContain(text);
}

test("asks once, backs up, switches the controllers and then the workers, reboots and releases", async () => {
  const site = await replaceRouter();
  writeClusterFile(site, site.file);
  const result = await runProcess({ ...site, answers: ["y"] }, `${APPLY_COMMAND} --move all`);
  expect({ status: result.status, violations: site.cluster.violations }).toEqual({ status: 0, violations: [] });
  expect(result.output.match(/plan for cluster/g)).toHaveLength(1);
  const names = ["m1", "m2", "m3", "m4", "m5"];
  expect(listRequests(result)).toEqual([
    "backup requested m1",
    ...names.map((name) => `move sent ${name}`),
    "reboot sent m4",
    "reboot sent m5",
    ...names.map((name) => `release sent ${name}`),
  ]);
  expect((await site.apply("--move all")).output).toContain("no change");
});

test("gives the mesh its new endpoints before it releases the old addresses, and reboots nothing", async () => {
  const result = await (await replaceRouter({ hasMesh: true })).apply("--move all");
  expect(result.status).toBe(0);
  expect(result.output.match(/plan for cluster/g)).toHaveLength(1);
  expect(listRequests(result).filter((request) => request.startsWith("reboot"))).toEqual([]);
});

test("shows a second plan for the file's other changes", async () => {
  const site = await replaceRouter();
  site.file.revisions.patch += 1;
  const { status, output } = await site.apply("--move all");
  expect([status, output.match(/plan for cluster/g)?.length]).toEqual([0, 2]);
});

test.each(["", "--move m1", "--move m1,m2,m3,m4,m5"])(
  "refuses the flags '%s', with the command that works",
  async (flags) => {
    expectRefusal(await (await replaceRouter()).apply(flags), `cctl ${APPLY_COMMAND} --move all\n`);
  },
);

test("refuses an ordinary apply that has only the machines' new addresses", async () => {
  const site = await replaceRouter();
  site.file.endpoint = "10.0.0.50";
  expectRefusal(await site.apply(), "the network has changed");
});

test("finds a worker without an address at its new lease", async () => {
  const site = await createRunningCluster({ workers: 2, hasMesh: true, hasVip: true });
  for (const entry of site.file.entries) entry.hasNoAddress = entry.role === "worker";
  expect(await site.apply()).toMatchObject({ status: 0 });
  await prepareNewRouter(site, site.file);
  expect(await site.apply("--move all")).toMatchObject({ status: 0 });
});

test("refuses a file that lacks a member", async () => {
  const site = await replaceRouter();
  site.deleteFromFile("m5");
  expectRefusal(await site.apply("--move all"), "the file lacks m5");
});

test("refuses to skip a controller", async () => {
  const site = await replaceRouter({ hasVip: false });
  expectRefusal(await site.apply("--move all --skip m3"), "all controllers must move");
});

test("refuses while no controller can list the members", async () => {
  const site = await replaceRouter();
  const result = await site.apply("--move all", ({ route }) =>
    route === "GET /v1/upgrade/cluster" ? "error" : undefined,
  );
  expectRefusal(result, "its members are unknown");
});

test("moves a worker that was off in a later run", async () => {
  const site = await replaceRouter();
  powerOff(site.cluster, site.machine("m5"));
  expect((await site.apply("--move all --skip m5")).status).toBe(0);
  powerOn(site.machine("m5"));
  expect(listRequests(await site.apply("--move all"))).toEqual(["move sent m5", "reboot sent m5", "release sent m5"]);
});

test("leads to the guide if the file still has the old addresses", async () => {
  const site = await createRunningCluster({ workers: 1 });
  await prepareNewRouter(site, site.file);
  expect((await runProcess(site, `${APPLY_COMMAND} --yes`)).output).toContain("docs/guides/router-replaced.md");
});

test("stops if a machine's move does not last", async () => {
  const site = await replaceRouter({ controllers: 1, workers: 1 });
  const { kept } = site.machine("m2");
  Object.defineProperty(kept, "isInUse", { get: () => true, set() {} });
  const result = await site.apply("--move all");
  expect(result).toMatchObject({ status: 1, output: expect.stringContaining("m2 would have to move again") });
  expect(listRequests(result).filter((request) => request === "move sent m2")).toHaveLength(1);
});

test("shows the rest of the move after it has rolled back an unconfirmed switch", async () => {
  const site = await replaceRouter({ controllers: 1, workers: 1 });
  await site.apply("--move all", ({ route }) => (route.endsWith("confirm") ? "kill-before" : undefined));
  const { status, output } = await site.apply("--move all");
  expect(status).toBe(0);
  expect(output).toMatch(/\. roll back your unconfirmed change on m1[^]*\. back up m1[^]*\. restart k0s on m2/);
});

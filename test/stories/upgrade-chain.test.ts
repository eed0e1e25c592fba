/** Tests `cctl upgrade` with a release directory, on nodes whose k0s is simulated and is four minor versions behind. */
import { afterAll, afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { IndexedRelease } from "../../lib/bundle/index-model.ts";
import { signReleaseIndex } from "../../lib/bundle/index-signature.ts";
import { k0sMinorOf } from "../../lib/bundle/model.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { StatusCollectors } from "../../supervisor/status/sources.ts";
import { issueTestCertificate } from "../support/certificate-chain.ts";
import { fakeHost } from "../support/fake-host.ts";
import { SAMPLE_K0S_IMAGES, sampleBundleOf } from "../support/fake-images.ts";
import { DAY_MS, createReleaseSigningKey, sampleReleaseIndex } from "../support/releases.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { buildFakeUpgradeBundle } from "../support/two-slots-tools.ts";
import { type TwoSlotMachine, sampleRelease } from "../support/two-slots.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";
import { type SlotNode, installTwoSlots } from "./story-slots.ts";
import { createStoryCluster } from "./story-upgrades.ts";

// This timeout only catches hangs.
setDefaultTimeout(600_000);

const release = (version: string, minor: number): IndexedRelease => ({
  ...sampleRelease(version, { k0sVersion: `v1.${minor}.0+k0s.0` }),
  file: `corium-${version}-amd64.raucb`,
});
const STEPS = [release("1.1.1", 37), release("1.2.0", 38), release("1.3.0", 39), release("1.4.0", 40)];
const RELEASES = [release("1.1.0", 37), ...STEPS];
const KINDS = { controller: "etcd", "controller+worker": "etcd", worker: "worker", single: "sqlite" } as const;
const UPGRADE = "upgrade -f /cluster.yaml DIR --kubernetes";

const signer = await createReleaseSigningKey();
const root = mkdtempSync(join(tmpdir(), "corium-chain-"));
const started: StoryNode[] = [];
afterEach(() => Promise.all(started.splice(0).map((node) => node.close())));
afterAll(() => rmSync(root, { recursive: true }));

const signIndex = (releases: readonly IndexedRelease[], issuedAtMs = Date.now()): string =>
  signReleaseIndex(sampleReleaseIndex(releases, issuedAtMs), signer.privateKey);

async function startSite<Name extends string>(
  roles: Readonly<Record<Name, keyof typeof KINDS>>,
  collectors: Partial<StatusCollectors> = {},
) {
  const names = Object.keys(roles) as Name[];
  const operator = fakeHost({ nowMs: Date.now() });
  const directory = mkdtempSync(join(root, "releases-"));
  const withRole = (role: string) => names.filter((name) => roles[name].includes(role));
  const cluster = createStoryCluster(withRole("controller"), withRole("worker"));
  const nodes = {} as Record<Name, SlotNode>;
  async function cctl(line: string, options: CctlRunOptions = {}): Promise<CctlResult> {
    const result = await runCctl(operator, line.replace("DIR", directory).split(" "), options);
    const short = (text: string): string => text.replaceAll(/ \(127\.0\.0\.1:\d+\)/g, "");
    return { ...result, out: short(result.out), err: short(result.err) };
  }
  // cctl reads a bundle's content from the real disk, and everything else from the fake one.
  function putBundle(file: string, content: Buffer): void {
    writeFileSync(join(directory, file), content);
    operator.put(join(directory, file), content);
  }
  const publish = (releases: readonly IndexedRelease[]) => operator.put(`${directory}/index.json`, signIndex(releases));
  for (const one of RELEASES) putBundle(one.file, buildFakeUpgradeBundle(one));
  publish(RELEASES);
  await cctl("pki init");
  await cctl("backup key");
  const machines = [];
  for (const name of names) {
    const [node, role] = [await startStoryNode(collectors), roles[name]];
    started.push(node);
    await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
    const token = role === "worker" ? "join: { tokenFrom: { file: /etc/corium/secrets/token } }" : "";
    node.bootstrap(
      `role: ${role}\nnode: { name: ${name} }\ncluster: { name: shop, endpoint: api.example.com }\n${token}`,
    );
    Object.assign(node.k0s, cluster);
    nodes[name] = installTwoSlots(node, KINDS[role]);
    machines.push({ name, role, address: node.address });
  }
  const all = { cluster: { name: "shop", endpoint: "api.example.com" } };
  operator.put("/cluster.yaml", JSON.stringify({ all, machines }));
  const each = <T>(read: (machine: TwoSlotMachine) => T): T[] => names.map((name) => read(nodes[name].machine));
  return {
    nodes,
    operator,
    directory,
    cctl,
    each,
    publish,
    putBundle,
    versions: () => each(({ running }) => running.version),
    isUntouched: () => each(({ state }) => state.operations.list().length).every((count) => count === 0),
    /** Returns the Lease's holder and the cordoned nodes. */
    leftovers: () => [
      ...[cluster.kube.lease?.["holderIdentity"]].filter(Boolean),
      ...[...cluster.kube.nodes].flatMap(([name, node]) => (node.unschedulable ? name : [])),
    ],
    /** Decrypts the backups that a run has saved, and returns the k0s version of each. */
    async readBackups({ out }: CctlResult): Promise<readonly string[]> {
      const versions = [];
      for (const [, file] of out.matchAll(/ saved as (\S+)/g)) {
        const checked = await cctl(`backup check ${file} -o json`);
        versions.push((JSON.parse(checked.out) as { manifest: { k0sVersion: string } }).manifest.k0sVersion);
      }
      return versions;
    },
  };
}

/** Runs `act` once, at the machine's first call for which `isDue` holds. */
function onceWhen(machine: TwoSlotMachine, isDue: () => boolean, act: () => void): void {
  machine.onCall = () => {
    if (!isDue()) return;
    machine.onCall = undefined;
    act();
  };
}
const losePowerWhen = (machine: TwoSlotMachine, isDue: () => boolean): void =>
  onceWhen(machine, isDue, () => machine.host.dieAt(1));
const isOnTrial = (machine: TwoSlotMachine, version: string): boolean =>
  machine.running.version === version && machine.state.operations.running()?.kind === "upgrade";

test("a cluster that is four minor versions behind reaches the newest with one command, with a power loss on the way", async () => {
  const site = await startSite({ c1: "controller", c2: "controller", c3: "controller+worker", w1: "worker" });
  const { machine: w1 } = site.nodes.w1;
  // The power fails between marking the slot good and recording that, so the node finishes the step at its next boot.
  losePowerWhen(w1, () => isOnTrial(w1, "1.2.0") && w1.env().good === w1.disks.booted);
  const skews = new Set<string>();
  const recordSkew = (): void => {
    const [worker = 0, ...controllers] = site.each(({ running }) => k0sMinorOf(running.k0sVersion) ?? 0).toReversed();
    for (const controller of controllers) skews.add(String(controller - worker));
  };

  const result = await site.cctl(UPGRADE, { answers: ["y"], onPrint: recordSkew });
  expect([result.status, result.err.match(/\[y\/N\]/g)?.length], result.err).toEqual([0, 1]);
  expect(result.out).toContain(
    STEPS.map(
      ({ version, k0sVersion }, at) =>
        `step ${at + 1} of 4: back up, then upgrade c1, c2, c3, w1 to ${version}, k0s ${k0sVersion}\n`,
    ).join(""),
  );
  expect(site.versions()).toEqual(["1.4.0", "1.4.0", "1.4.0", "1.4.0"]);
  expect(site.each(({ boots }) => boots)).toEqual([5, 5, 5, 6]);
  expect([...skews]).toEqual(["0", "1"]);
  expect([site.each(({ violations }) => violations).flat(), site.leftovers()]).toEqual([[], []]);
  expect((await site.readBackups(result)).map(k0sMinorOf)).toEqual([36, 37, 38, 39]);
  expect(await site.cctl(UPGRADE)).toMatchObject({ status: 0, out: "the index has no newer release, nothing to do\n" });
});

test("a rerun continues after a power loss while staging, after Ctrl-C and after a power loss in a trial boot", async () => {
  const site = await startSite({ c1: "controller+worker", w1: "worker" });
  const [c1, w1] = [site.nodes.c1.machine, site.nodes.w1.machine];
  losePowerWhen(w1, () => w1.running.version === "1.1.1" && w1.state.operations.running()?.kind === "stage");
  const first = await site.cctl(`${UPGRADE} --yes`);
  expect(first.err).toContain("the upgrade stopped in step 2 of 4, release 1.2.0");
  expect([first.status, site.versions(), site.leftovers()]).toEqual([1, ["1.2.0", "1.1.1"], []]);

  const interrupt = new AbortController();
  onceWhen(
    w1,
    () => isOnTrial(w1, "1.3.0"),
    () => interrupt.abort(),
  );
  const second = await site.cctl(`${UPGRADE} --yes`, { signal: interrupt.signal });
  expect(second.out).toContain("step 1 of 3: upgrade w1 to 1.2.0, k0s v1.38.0+k0s.0\nstep 2 of 3: back up, then");
  await site.nodes.w1.settled();
  expect([site.versions(), site.leftovers()]).toEqual([
    ["1.3.0", "1.3.0"],
    [expect.any(String), "w1"],
  ]);

  losePowerWhen(w1, () => isOnTrial(w1, "1.4.0"));
  const third = await site.cctl(`${UPGRADE} --yes`);
  expect(third.err).toContain("run the same command again with --retry-failed");
  expect([site.versions(), site.leftovers()]).toEqual([["1.4.0", "1.3.0"], []]);

  const last = await site.cctl(`${UPGRADE} --yes --retry-failed -o json`);
  expect(JSON.parse(last.out)).toEqual({
    steps: [{ version: "1.4.0", k0sVersion: "v1.40.0+k0s.0", nodes: [expect.stringMatching(/^w1/)], backup: false }],
    backups: [],
  });
  expect([site.versions(), site.leftovers(), c1.violations]).toEqual([["1.4.0", "1.4.0"], [], []]);
  const backups = await site.readBackups({ ...last, out: first.out + second.out + third.out });
  expect(backups.map(k0sMinorOf)).toEqual([36, 37, 38, 39]);
});

test("changes no node in a dry run, or if the steps cannot all be taken", async () => {
  const site = await startSite({ c1: "controller+worker", w1: "worker" });
  const refusal = async (line: string): Promise<string> => {
    const { status, err } = await site.cctl(`${line} --yes`);
    expect([status === 0, site.isUntouched()]).toEqual([false, true]);
    return err;
  };
  const dry = await site.cctl(`${UPGRADE} --dry-run`);
  expect([dry.status, dry.out, site.isUntouched()]).toEqual([0, expect.stringContaining("step 4 of 4"), true]);
  expect(await refusal("upgrade -f /cluster.yaml DIR")).toContain("in each of these versions, then pass --kubernetes");
  expect(await refusal("upgrade c1 DIR --kubernetes")).toContain("every node of the cluster; not included: w1");
  expect(await refusal(`${UPGRADE} --ignore-cluster`)).toContain("no controller was queried");
  site.operator.put("releases/index.json", signIndex([]));
  expect(await refusal("upgrade -f /cluster.yaml releases")).toContain("the index has no bundle");
  expect(await refusal(`${UPGRADE} --stage-only`)).toContain("--stage-only requires one bundle");

  site.operator.put(`${site.directory}/index.json`, `\uFEFF${signIndex(RELEASES).replaceAll("\n", "\r\n")}`);
  expect((await site.cctl("upgrade -f /cluster.yaml DIR/index.json --kubernetes --dry-run")).out).toContain(
    "step 4 of 4",
  );

  site.publish(RELEASES.map((one) => ({ ...one, sha256: sha256Of(buildFakeUpgradeBundle(one)) })));
  site.putBundle("corium-1.2.0-amd64.raucb", Buffer.from("truncated"));
  expect((await refusal(UPGRADE)).match(/corium-\S+ does not have the index's checksum/g)).toEqual([
    expect.stringContaining("1.2.0"),
  ]);
  site.publish(RELEASES);
  site.putBundle("corium-1.1.1-amd64.raucb", buildFakeUpgradeBundle(release("1.1.0", 37)));
  expect(await refusal(UPGRADE)).toContain("corium-1.1.1-amd64.raucb does not match the release index");
  site.operator.drop(`${site.directory}/corium-1.3.0-amd64.raucb`);
  expect(await refusal(UPGRADE)).toMatch(/no node was changed\n.*corium-1\.3\.0-amd64\.raucb was not found\n/);
  site.publish(RELEASES.filter(({ version }) => version !== "1.3.0"));
  expect(await refusal(UPGRADE)).toContain("upgrade to a release with k0s v1.39 first");
  site.publish([...RELEASES, { ...release("1.5.0", 40), compatible: "corium-development-amd64" }]);
  expect(await refusal(UPGRADE)).toContain("the index mixes bundles");
  site.publish([]);
  expect(await refusal(UPGRADE)).toContain("c1 is an amd64 node, but the index has no bundle for that");
  site.operator.drop(`${site.directory}/index.json`);
  expect(await refusal(UPGRADE)).toContain("failed to read the release index");
});

test("an offline node takes a release whose images it lacks only with --allow-missing-images", async () => {
  const site = await startSite({ n1: "single" });
  const next = { ...release("1.1.1", 37), k0sImages: ["quay.io/k0sproject/kube-proxy:v1.37.0"] };
  const { path, content } = sampleBundleOf(SAMPLE_K0S_IMAGES);
  site.nodes.n1.machine.host.put(path, content);
  site.putBundle(next.file, buildFakeUpgradeBundle(next));
  site.publish([next]);
  expect((await site.cctl(`${UPGRADE} --yes`)).err).toMatch(/in none of this node's image bundles.*kube-proxy/s);
  expect(site.versions()).toEqual(["1.0.0"]);
  await site.cctl(`${UPGRADE} --yes --allow-missing-images`);
  expect(site.versions()).toEqual(["1.1.1"]);
});

test("the plan of a controller says that the nodes outside it need the new images", async () => {
  const site = await startSite({ c1: "controller+worker", w1: "worker" });
  const warns = async (nodes: string): Promise<boolean> => {
    const { out } = await site.cctl(`upgrade ${nodes} DIR/corium-1.1.1-amd64.raucb --kubernetes --dry-run`);
    return out.includes("upload the bundle of k0s v1.37.0+k0s.0 to the nodes that are not in this plan");
  };
  expect([await warns("c1"), await warns("c1 w1")]).toEqual([true, false]);
});

test("starts no step whose backup fails, unless --no-backup is given", async () => {
  const site = await startSite({ n1: "single" });
  site.publish(STEPS.slice(0, 1));
  site.nodes.n1.backups.refusal = "database is locked";
  expect((await site.cctl(`${UPGRADE} --yes`)).err).toMatch(/failed to back up n1.*database is locked/s);
  expect(site.versions()).toEqual(["1.0.0"]);
  expect((await site.cctl(`${UPGRADE} --yes --no-backup`)).status).toBe(0);
  expect(site.versions()).toEqual(["1.1.1"]);
});

test("takes the steps from a server whose index has expired, and never shows the URL's token", async () => {
  const site = await startSite({ n1: "single" });
  const releases = STEPS.slice(0, 2);
  const urlOf = (file: string): string => `https://releases.example.net/corium/${file}?token=s3cret`;
  const files = new Map(releases.map((one) => [urlOf(one.file), buildFakeUpgradeBundle(one)]));
  files.set(urlOf("index.json"), Buffer.from(signIndex(releases, Date.now() - 1000 * DAY_MS)));
  const http: HttpClient = async ({ url, take }) => {
    const body = files.get(url);
    if (body !== undefined) await take?.(body, { status: 200, before: 0 });
    return ok({ status: body === undefined ? 404 : 200, url, body: body ?? Buffer.of() });
  };
  site.nodes.n1.machine.outsideHttp = http;
  const upgrade = (url: string) => site.cctl(`upgrade n1 ${url}?token=s3cret --kubernetes --yes`, { http });

  const missing = await upgrade("https://releases.example.net/other/");
  expect(missing.err).toContain("other/index.json responded with HTTP 404");
  const result = await upgrade("https://releases.example.net/corium");
  expect([result.status, site.versions()]).toEqual([0, ["1.2.0"]]);
  expect(result.err).toContain("warning: the release index expired");
  expect(missing.all + result.all).not.toContain("s3cret");

  files.set(urlOf("latest"), buildFakeUpgradeBundle(release("1.2.1", 38)));
  await upgrade(urlOf("latest").replace(/\?.*/, ""));
  expect(site.versions()).toEqual(["1.2.1"]);
});

test("trusts the cluster file's CAs for a release server, and stops if its certificate is still not trusted", async () => {
  const site = await startSite({ n1: "single" });
  const { certificate } = await issueTestCertificate("site", { isCa: true });
  const http: HttpClient = async ({ url, trust }) =>
    trust?.includes(certificate.trim()) === true
      ? ok({ status: 200, url, body: Buffer.from(signIndex(STEPS.slice(0, 2))) })
      : fail("tls", "the certificate is not trusted");
  const upgrade = (nodes: string) =>
    site.cctl(`upgrade ${nodes} https://releases.example.net/corium --kubernetes --dry-run`, { http });

  const untrusted = await upgrade("-f /cluster.yaml");
  expect(untrusted.err).toMatch(/failed to read the release index.*not trusted\n.*trust\.certificates/);
  expect((await upgrade("n1")).err).toMatch(/trust\.certificates\); taking the URL for a bundle/);

  const file = Bun.YAML.parse(site.operator.text("/cluster.yaml") ?? "") as { all: object };
  site.operator.put(
    "/cluster.yaml",
    JSON.stringify({ ...file, all: { ...file.all, trust: { certificates: [certificate] } } }),
  );
  expect((await upgrade("-f /cluster.yaml")).out).toContain("1.2.0");
});

test("starts the next step only when the virtual IP has a holder", async () => {
  const site = await startSite({ c1: "controller" }, { ha: async () => ({ vip: "192.0.2.100", holder: false }) });
  expect((await site.cctl(`${UPGRADE} --yes`)).err).toContain("192.0.2.100 has no holder");
  expect(site.versions()).toEqual(["1.1.1"]);
});

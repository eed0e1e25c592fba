/** Tests shutting down the machines of a cluster file, and the commands that take the file in place of a list of nodes. */
import { afterAll, afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { beginOperation } from "../../state/runner.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";
import {
  NEW_STORY_RELEASE,
  type StoryCluster,
  createStoryCluster,
  createTempBundleDirectory,
  installFakeSlots,
} from "./story-upgrades.ts";

setDefaultTimeout(180_000);

const ROLES = { c1: "controller", c2: "controller", c3: "controller+worker", w1: "worker", w2: "worker" } as const;
type Name = keyof typeof ROLES;
const NAMES = Object.keys(ROLES) as readonly Name[];
const SHUTDOWN = "cluster shutdown -f /site.yaml";
const NEW_MACHINE = "  - { name: w9, role: worker, mac: '52:54:00:00:00:09' }\n";

const bundles = createTempBundleDirectory();
afterAll(() => bundles[Symbol.dispose]());

let nodes: Record<Name, StoryNode>;
let cluster: StoryCluster;
let operator: FakeHost;
/** The machines that were told to power off, in order. */
let poweredOff: Name[];
let closing: Map<Name, Promise<void>>;
/** Hooks that replace a machine's power-off. */
let onPowerOff: Partial<Record<Name, () => void>>;

const cctl = (line: string, options: CctlRunOptions = {}): Promise<CctlResult> =>
  runCctl(operator, line.split(" "), options);

function switchOff(name: Name): Promise<void> {
  const closed = closing.get(name) ?? nodes[name].close();
  closing.set(name, closed);
  return closed;
}

function writeClusterFile({ names = NAMES, clusterName = "shop", more = "" } = {}): void {
  const machines = names.map(
    (name) => `  - { name: ${name}, role: ${ROLES[name]}, address: "${nodes[name].address}" }\n`,
  );
  const all = `all: { cluster: { name: ${clusterName}, endpoint: api.example.com } }`;
  operator.put("/site.yaml", `${all}\nmachines:\n${machines.join("")}${more}`);
}

function startOperation(name: Name, kind: "upgrade" | "apply"): void {
  expect(beginOperation(nodes[name].services, kind, { kind: "console" }).ok).toBe(true);
}

const outcomesOf = ({ out }: CctlResult): readonly string[] =>
  (JSON.parse(out) as { machines: { name: string; outcome: string }[] }).machines.map(
    ({ name, outcome }) => `${name} ${outcome}`,
  );

beforeEach(async () => {
  operator = fakeHost({ nowMs: Date.now() });
  cluster = createStoryCluster(["c1", "c2", "c3"], ["c3", "w1", "w2"]);
  poweredOff = [];
  closing = new Map();
  onPowerOff = {};
  await cctl("pki init");
  const entries = [];
  for (const name of NAMES) {
    const node = await startStoryNode(name === "c2" ? { ha: async () => ({ vip: "10.0.0.50", holder: true }) } : {});
    await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
    const join = ROLES[name] === "worker" ? "join: { tokenFrom: { file: /etc/corium/secrets/token } }" : "";
    node.bootstrap(
      `role: ${ROLES[name]}\nnode: { name: ${name} }\ncluster: { name: shop, endpoint: api.example.com }\n${join}\n`,
    );
    Object.assign(node.k0s, cluster);
    node.machine.programs.set("systemctl", ({ argv }) => {
      if (!argv.includes("poweroff")) return "";
      poweredOff.push(name);
      // The delay lets the response leave first, as the node's own delay does on a real clock.
      setTimeout(onPowerOff[name] ?? (() => void switchOff(name)), 100);
      return "";
    });
    entries.push([name, node]);
  }
  nodes = Object.fromEntries(entries) as typeof nodes;
  writeClusterFile();
});
afterEach(() => Promise.all(NAMES.map(switchOff)));

describe("cluster shutdown", () => {
  test("asks once, stops workers together and the holder of the virtual IP last, and can be repeated", async () => {
    // The first worker stays up until the second has been told too.
    const whenBothAreTold = (): void => {
      if (poweredOff.length === 2) {
        void switchOff("w1");
        void switchOff("w2");
      }
    };
    onPowerOff = { w1: whenBothAreTold, w2: whenBothAreTold };
    const result = await cctl(SHUTDOWN, { answers: ["y"] });
    expect(result.out).toStartWith(`plan to shut down cluster shop
  1. w1 (${nodes.w1.address}, worker), w2 (${nodes.w2.address}, worker)
  2. c3 (${nodes.c3.address}, controller+worker)
  3. c1 (${nodes.c1.address}, controller, leader)
  4. c2 (${nodes.c2.address}, controller, holds the virtual IP)
`);
    expect(result.out).toContain("c2: stopped responding\nthe power state is unknown");
    expect([result.status, result.err]).toEqual([0, "Shut down 5 machines of cluster shop? [y/N] y\n"]);
    expect(poweredOff.slice(2)).toEqual(["c3", "c1", "c2"]);
    expect([...cluster.kube.nodes.values()].some((node) => node.unschedulable)).toBe(false);

    const again = await cctl(SHUTDOWN);
    expect(again.out).toStartWith("no machine of cluster shop responds; nothing was shut down\n  skipped c1:");
    expect(again.err).toContain("the shutdown request could not be sent to c1, c2, c3, w1, w2\n");
    expect([again.status, (await cctl(`${SHUTDOWN} --dry-run`)).status]).toEqual([3, 3]);
  });

  test("changes nothing in a dry run, after a no, or without a terminal", async () => {
    const dryRun = await cctl(`${SHUTDOWN} --dry-run -o json`);
    expect(outcomesOf(dryRun)).toEqual(NAMES.map((name) => `${name} untouched`));
    const results = [dryRun, await cctl(SHUTDOWN, { answers: ["n"] }), await cctl(SHUTDOWN)];
    expect([results.map(({ status }) => status), poweredOff]).toEqual([[0, 1, 1], []]);
  });

  test("shuts down the others but fails if a machine does not respond, and warns about members that may keep running", async () => {
    writeClusterFile({ names: ["c1", "c2", "c3", "w1"] });
    await switchOff("w1");
    const result = await cctl(`${SHUTDOWN} --yes -o json`);
    expect(outcomesOf(result)).toEqual(["c1 stopped", "c2 stopped", "c3 stopped", "w1 unreachable"]);
    expect(result.err).toContain("w2 is a member of the cluster, but the file does not list it");
    expect(result.err).toContain("w1 does not respond, but Kubernetes reports it as Ready");
    expect([result.status, poweredOff]).toEqual([3, ["c3", "c1", "c2"]]);
  });

  test("finishes when Kubernetes no longer responds", async () => {
    for (const name of ["c1", "c3", "w1", "w2"] as const) await switchOff(name);
    nodes.c2.k0s.on("*", { exitCode: 1, stderr: "etcdserver: no leader" });
    const result = await cctl(`${SHUTDOWN} --yes`);
    expect(result.err).toContain("no controller reported the cluster's state");
    expect([result.status, poweredOff]).toEqual([3, ["c2"]]);
  });

  test("refuses while an operation runs", async () => {
    startOperation("c3", "upgrade");
    const result = await cctl(`${SHUTDOWN} --yes`);
    expect(result.err).toStartWith("cctl: an operation is running; nothing was shut down\n  c3: upgrade (");
    expect([result.status, poweredOff]).toEqual([1, []]);
  });

  test("refuses if an operation starts while the question is open", async () => {
    // The cluster's Lease is the last thing that the plan reads.
    nodes.c1.k0s.on("kubectl get lease corium-upgrade", () => {
      if (nodes.w1.state.operations.running() === undefined) startOperation("w1", "upgrade");
    });
    const result = await cctl(SHUTDOWN, { answers: ["y"] });
    expect(result.err).toContain("[y/N] y\ncctl: an operation is running");
    expect(poweredOff).toEqual([]);
  });

  test("refuses between two nodes of a rolling upgrade", async () => {
    const renewTime = new Date(nodes.c1.machine.clock.nowMs()).toISOString();
    cluster.kube.lease = { holderIdentity: "bob 12345678", renewTime, leaseDurationSeconds: 3600 };
    const result = await cctl(`${SHUTDOWN} --yes`);
    expect(result.err).toContain("bob 12345678 holds the upgrade Lease");
    expect([result.status, poweredOff]).toEqual([1, []]);
  });

  test("refuses a machine of another cluster", async () => {
    writeClusterFile({ clusterName: "depot" });
    const result = await cctl(`${SHUTDOWN} --yes`);
    expect(result.err).toContain("belongs to cluster shop, but the file is for cluster depot");
    expect([result.status, poweredOff]).toEqual([1, []]);
  });

  test("leaves the controllers running if a worker keeps responding, and a rerun waits for it", async () => {
    onPowerOff.w1 = () => undefined;
    const result = await cctl(`${SHUTDOWN} --yes -o json`);
    expect(outcomesOf(result)).toEqual(["c1 untouched", "c2 untouched", "c3 untouched", "w1 requested", "w2 stopped"]);
    expect(result.err).toContain("still responds 14 min after it accepted the shutdown");
    expect(result.status).toBe(1);
    expect((await cctl(`${SHUTDOWN} --dry-run`)).out).toContain(
      `1. w1 (${nodes.w1.address}, worker, already shutting down)\n`,
    );
  });

  test("shuts down the others but fails if a machine is not enrolled", async () => {
    writeClusterFile({ more: NEW_MACHINE });
    const result = await cctl(`${SHUTDOWN} --yes`);
    expect(result.err).toContain("w9 is not enrolled yet\n  hint: cctl cluster apply -f /site.yaml");
    expect([result.status, poweredOff.length]).toEqual([1, 5]);
  });

  test("shutdown --wait waits for one node", async () => {
    const result = await cctl("shutdown w1 --wait --yes");
    expect(result.out).toStartWith("request accepted\nthe node stopped responding\n");
    expect([result.status, [...closing.keys()]]).toEqual([0, ["w1"]]);
  });
});

describe("cluster shutdown with volumes", () => {
  const UNIT = "corium-release-volumes.service";
  const MOUNT = "9 1 43:0 / /var/lib/k0s/kubelet/pods/1/volumes/kubernetes.io~csi/pv/mount rw - ext4 /dev/rbd0 rw\n";
  const listReleasing = (): readonly Name[] =>
    NAMES.filter((name) => nodes[name].machine.calls.includes(`systemd.start ${UNIT}`));

  /** Makes c3 report the state that `next` returns for its release. */
  function setReleaseState(next: () => string): void {
    const { systemd } = nodes.c3.machine;
    const status = systemd.status.bind(systemd);
    systemd.status = async (unit) => {
      const found = await status(unit);
      return found.ok && unit === UNIT ? ok({ ...found.value, activeState: next() }) : found;
    };
  }

  beforeEach(() => {
    for (const name of NAMES) nodes[name].machine.put(`/usr/lib/systemd/system/${UNIT}`, "");
    nodes.c3.machine.put("/proc/self/mountinfo", MOUNT);
  });

  test("powers off no worker until a controller has released its volumes", async () => {
    const offAtEachPoll: number[] = [];
    setReleaseState(() => (offAtEachPoll.push(poweredOff.length) < 4 ? "activating" : "active"));
    const result = await cctl(`${SHUTDOWN} --yes`);
    expect([result.status, result.err, poweredOff.length]).toEqual([0, "", 5]);
    expect([offAtEachPoll, listReleasing()]).toEqual([[0, 0, 0, 0], NAMES]);
  });

  test("warns and continues if a volume cannot be released", async () => {
    setReleaseState(() => "failed");
    const result = await cctl(`${SHUTDOWN} --yes -o json`);
    expect(JSON.parse(result.out)).toMatchObject({
      warnings: [expect.stringMatching(/c3 failed to release.*cctl logs 127\.[\d.:]+ /)],
    });
    expect(poweredOff.length).toBe(5);
  });

  test("powers off nothing if a release never finishes", async () => {
    setReleaseState(() => "activating");
    const result = await cctl(`${SHUTDOWN} --yes`);
    expect(result.err).toContain("c3 has not finished after 14 min");
    expect([result.status, poweredOff]).toEqual([1, []]);
  });

  test("powers off nothing if a node has started an operation in the meantime", async () => {
    setReleaseState(() => {
      if (nodes.w1.state.operations.running() === undefined) startOperation("w1", "apply");
      return "active";
    });
    expect((await cctl(`${SHUTDOWN} --yes`)).err).toContain("no machine was powered off");
    expect([listReleasing().includes("w1"), poweredOff]).toEqual([false, []]);
  });

  test("changes nothing if a node cannot list its volumes", async () => {
    await nodes.w1.machine.files.remove("/proc/self/mountinfo");
    expect((await cctl(`${SHUTDOWN} --yes`)).err).toContain("failed to list the volumes; nothing was shut down");
    expect([listReleasing(), poweredOff]).toEqual([[], []]);
  });
});

describe("a cluster file in place of a list of nodes", () => {
  const hostnamesOf = ({ out }: CctlResult): readonly string[] =>
    [...out.matchAll(/^\{"hostname":"(\w+)"/gm)].map(([, name]) => name ?? "");

  test("status shows only the file's machines, and the command for those that are not enrolled", async () => {
    writeClusterFile({ names: ["w2", "c1"] });
    for (const line of ["status -f /site.yaml -o json", "status /site.yaml -o json"])
      expect(hostnamesOf(await cctl(line))).toEqual(["w2", "c1"]);
    writeClusterFile({ names: ["c1"], more: NEW_MACHINE });
    const result = await cctl("status /site.yaml");
    expect(result.out).toMatch(
      /w9 is not enrolled yet\n +hint: cctl cluster apply -f \/site\.yaml\n\n(\w+: in the cluster, but not in the file\n){4}to see the plan: .*\n$/,
    );
    expect(result.status).toBe(1);
  });

  test.each(["status", "ui --no-open", "upgrade", "cluster shutdown --yes"])(
    "%s does not fall back to the known nodes if no machine of the file is enrolled",
    async (command) => {
      writeClusterFile({ names: [], more: NEW_MACHINE.replace("worker", "single") });
      const result = await cctl(`${command} -f /site.yaml`);
      expect([result.status, result.out]).toEqual([1, ""]);
      expect(result.err).toContain("w9 is not enrolled yet");
    },
  );

  test("a node whose name ends in .yaml is still a node", async () => {
    await cctl("rename w1 w1.yaml");
    expect(hostnamesOf(await cctl("status w1.yaml -o json"))).toEqual(["w1"]);
  });

  test.each([
    "status c1 -f /site.yaml",
    "status c1 /site.yaml",
    "upgrade c1 -f x.raucb",
    "upgrade",
    "upgrade --status",
  ])("%s is a usage error", async (line) => expect((await cctl(line)).status).toBe(2));

  test("upgrade plans for all machines, and changes none while one is not enrolled", async () => {
    for (const name of NAMES) installFakeSlots(nodes[name]);
    const bundle = bundles.write(NEW_STORY_RELEASE);
    for (const selection of ["-f /site.yaml", "/site.yaml"]) {
      const { out } = await cctl(`upgrade ${selection} ${bundle} --dry-run`);
      expect(out.replaceAll(/ \(127\.0\.0\.1:\d+\)/g, "")).toContain("one at a time: c2, c3, c1 (leader), w1, w2\n");
    }
    writeClusterFile({ more: NEW_MACHINE });
    const refused = await cctl(`upgrade /site.yaml ${bundle} --yes`);
    expect(refused.err).toStartWith("cctl: w9 is not enrolled yet; no node was changed\n");
    const status = await cctl("upgrade /site.yaml --status -o json");
    expect([status.status, status.out.trim().split("\n").length]).toEqual([1, 5]);
  });

  test("ui serves the enrolled machines and warns about the others", async () => {
    writeClusterFile({ more: NEW_MACHINE });
    const result = await cctl("ui /site.yaml --no-open", { signal: AbortSignal.abort() });
    expect(result.all).toStartWith(
      "cctl: warning: w9 is not enrolled yet\n  hint: cctl cluster apply -f /site.yaml\nserving",
    );
  });
});

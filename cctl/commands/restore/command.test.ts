/** Tests `cctl restore` against a scripted node. */
import { afterEach, describe, expect, test } from "bun:test";
import type { RestoreAnswer, RestoreProgress } from "../../../api/restore.ts";
import type { VolumeRestoreItem } from "../../../api/volume-restore.ts";
import { type FakeHost, fakeHost } from "../../../test/support/fake-host.ts";
import { runCctl } from "../../../test/support/run-cctl.ts";
import {
  encryptSampleBackup,
  generateBackupKeyPair,
  SAMPLE_BACKUP_CONTENT,
  SAMPLE_BACKUP_FACTS,
} from "../../../test/support/sample-backup.ts";
import {
  type ReceivedRequest,
  type ScriptedResponse,
  type ScriptedNode,
  startScriptedNode,
} from "../../../test/support/scripted-node.ts";
import { formatRejoinInstructions } from "./output.ts";

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

const NOW_MS = Date.now();
const AT = new Date(NOW_MS - 3.5 * 3_600_000).toISOString();
const PLAN: RestoreAnswer = {
  status: "planned",
  onto: "in-service",
  hostname: "n1",
  backup: { at: AT, hostname: "n1", cluster: "shop" },
  lost: ["every change since"],
  kept: ["the node's document"],
  warnings: [],
  former: [{ name: "n2", address: "192.0.2.12", isAnswering: false }],
  isJoinable: true,
  isOnDataDisk: false,
};

const MAC = "52:54:00:00:00:31";
const GRANT = { id: "5d1c", user: "bob", role: "admin", issuedBy: "ann", state: "valid" };

async function setUpRestore(
  plan: RestoreAnswer | ScriptedResponse = PLAN,
  phase = "succeeded",
  progress: RestoreProgress[] = [],
  volumes: readonly VolumeRestoreItem[] = [],
) {
  const { key, recipient } = await generateBackupKeyPair();
  const sealed = await encryptSampleBackup(SAMPLE_BACKUP_FACTS, SAMPLE_BACKUP_CONTENT, [recipient]);
  if (!sealed.ok) throw new Error(sealed.error.message);
  const earlier = { id: "op0", kind: "bootstrap", phase: "failed", steps: [] };
  const operation = { id: "op1", kind: "bootstrap", phase, steps: [], failureReason: "kine fails" };
  const begun = () => peer.requests.filter(({ method, path }) => method === "POST" && path === "/v1/restore");
  const respond = ({ method, path }: ReceivedRequest): ScriptedResponse => {
    if (path === "/v1/volume-restore") return { body: { state: "finished", locked: [], items: volumes, warnings: [] } };
    if (!("onto" in plan)) return path.includes("dryRun") ? plan : { body: {} };
    if (path.includes("dryRun")) return { body: plan };
    if (path === "/v1/node")
      return { body: { phase: plan.onto === "in-service" ? "in-service" : "provisioning", macAddresses: [MAC] } };
    if (path === "/v1/restore" && method === "GET")
      return { body: progress.length > 1 ? progress.shift() : progress[0] };
    if (path === "/v1/restore") return { body: { ...plan, ...(plan.onto === "in-service" && { operation: "op1" }) } };
    if (path === "/v1/kubeconfigs") return { body: { grants: [GRANT] } };
    if (path === "/v1/operations")
      return { body: { operations: begun().length > 0 ? [earlier, operation] : [earlier] } };
    return path.startsWith("/v1/operations/op1") ? { body: `${JSON.stringify(operation)}\n` } : {};
  };
  const peer = (node = await startScriptedNode(respond));
  const host = fakeHost({ nowMs: NOW_MS });
  await runCctl(host, ["pki", "init"]);
  host.put(
    "/home/ann/.corium/config.yaml",
    `nodes:\n  ${peer.address}:\n    fingerprint: ${peer.fingerprint}\n    name: n1\n`,
  );
  host.put("/home/ann/.corium/backups.key", key.reveal(), { mode: 0o600 });
  host.put("/b.age", sealed.value.bytes);
  const restore = (flags: readonly string[], answers?: readonly string[]) =>
    runCctl(
      host,
      ["restore", "n1", "/b.age", "--powered-off", "N2", ...flags],
      answers === undefined ? {} : { answers },
    );
  return { host, peer, begun, restore, bytes: sealed.value.bytes };
}

function turnBackupIntoPipe({ files }: FakeHost): void {
  const stat = files.stat.bind(files);
  files.stat = async (path, options) => {
    const found = await stat(path, options);
    return path === "/b.age" && found.ok && found.value
      ? { ...found, value: { ...found.value, kind: "other" } }
      : found;
  };
}

test("reads a pipe once, and uploads the same bytes as from a file", async () => {
  const { host, peer, restore } = await setUpRestore();
  await restore(["--dry-run"]);
  turnBackupIntoPipe(host);
  const earlierCalls = host.calls.length;
  expect((await restore(["--dry-run"])).status).toBe(0);
  expect(host.calls.slice(earlierCalls).filter((call) => call === "files.readChunks /b.age")).toHaveLength(1);
  const [fromFile, fromPipe] = peer.requests.filter(({ path }) => path === "/v1/restore?dryRun=true");
  expect(fromPipe?.body).toContain("sha256");
  expect(fromPipe?.body).toEqual(fromFile?.body);
  host.put("/b.age", "not a backup");
  expect((await restore(["--dry-run"])).err).toContain("/b.age is not a backup");
});

test.each([
  ["--kubernetes", "next-minor"],
  ["--allow-version-skew", "any"],
])("passes %s on with the plan and the restore, and shows the change of k0s", async (flag, consent) => {
  const { peer, restore } = await setUpRestore({ ...PLAN, k0s: { from: "v1.35.8+k0s.0", to: "v1.36.4+k0s.1" } });
  expect((await restore([flag, "--yes"])).out).toContain(
    "  k0s: v1.35.8+k0s.0 → v1.36.4+k0s.1, a minor version change",
  );
  const posts = peer.requests.filter(({ method, path }) => method === "POST" && path.startsWith("/v1/restore"));
  expect(posts.map(({ headers }) => headers.get("corium-kubernetes"))).toEqual([consent, consent]);
});

test("--yes is no consent to a controller that may still run", async () => {
  const { host, begun } = await setUpRestore();
  const restore = (flags: string, answers?: string[]) =>
    runCctl(host, `restore n1 /b.age${flags}`.split(" "), answers && { answers });
  for (const flags of [" --yes", " --yes --dry-run", " --yes --powered-off n3"]) {
    const { status, err } = await restore(flags);
    expect([status, err, begun()]).toEqual([1, expect.stringContaining("add --powered-off n2"), []]);
  }
  expect([(await restore(" --dry-run")).status, (await restore("", ["y"])).status]).toEqual([0, 0]);
});

test("shows what is lost, prompts, follows the restore and explains how to rejoin, without sending the key", async () => {
  const { peer, begun, restore } = await setUpRestore();
  const result = await restore([], ["y"]);
  expect(result.out).toBe(`restore of n1 (${peer.address}), overwriting its data
  from the backup of cluster shop that n1 created at ${AT}, 3h30m ago
  lost:
    - every change since
  kept:
    - the node's document
  power off first:
    - n2 (192.0.2.12) does not respond; make sure it is powered off, not just unreachable
restored: the cluster is responding
The stale controllers still hold the old cluster's data. Each is fenced as soon as it and this node can reach each other.
Keep this node on, then power them on and reset them; ONE at a time if the network between them is unreliable.
Each controller's document needs  join: { tokenFrom: { file: /etc/corium/secrets/join-token } }
  cctl join-token n1 --role controller --expiry 24h --output-file join-token
  cctl reset 192.0.2.12 --destroy-cluster
  cctl enroll 192.0.2.12 --config n2.yaml --secret join-token=join-token
`);
  expect(result.err).toStartWith(`Restore cluster shop to its state at ${AT}? [y/N] y`);
  expect(result.err).toMatch(
    /brought back these kubeconfigs[^]*5d1c +bob +admin[^]*cctl access kubeconfig revoke n1 ID/,
  );
  expect([result.status, begun().length]).toEqual([0, 1]);
  expect(peer.requests.map(({ body }) => body).join()).not.toContain("AGE-SECRET-KEY");
});

const CHECKING: RestoreAnswer = { ...PLAN, secrets: ["vrrp"], workloadTimeoutSeconds: 600 };
const WAITING: RestoreProgress = {
  state: "waiting",
  missing: ["Node w1: its kubelet has not reported"],
  hints: ["cctl restart 192.0.2.21 k0sworker"],
};

test("finishes only when the workload runs, and the printed commands pass the document's secrets", async () => {
  const progress: RestoreProgress[] = [WAITING, WAITING, { state: "finished", missing: [], hints: [] }];
  const { peer, restore } = await setUpRestore(CHECKING, "succeeded", progress);
  const result = await restore(["--yes"]);
  expect(result.out).toContain("--config n2.yaml --secret join-token=join-token --secret vrrp=vrrp\n");
  expect(result.out).toEndWith(
    "waiting up to 10m0s for the Nodes and pods of the backup\nfinished: the workload is running\n",
  );
  expect([
    result.status,
    peer.requests.filter(({ method, path }) => method === "GET" && path === "/v1/restore").length,
  ]).toEqual([0, 3]);
});

test("fails after the timeout, and prints what is missing and the commands to fix it", async () => {
  const { restore } = await setUpRestore(CHECKING, "succeeded", [WAITING]);
  const result = await restore(["--yes", "--timeout", "5s"]);
  expect(result.status).toBe(1);
  expect(result.err).toMatch(/not running after 5s[^]*Node w1: its kubelet[^]*cctl restart 192\.0\.2\.21 k0sworker/);
});

test("an invalid timeout is refused before the node is contacted", async () => {
  const { peer, restore } = await setUpRestore(CHECKING);
  expect([(await restore(["--yes", "--timeout", "10"])).err, peer.requests]).toEqual([
    expect.stringContaining("--timeout expects"),
    [],
  ]);
});

test("restores nothing if declined, without a terminal, or in a dry run", async () => {
  const { begun, restore } = await setUpRestore();
  const result = [await restore([], ["n"]), await restore([]), await restore(["--dry-run", "--yes"])];
  expect([result.map(({ status }) => status), begun()]).toEqual([[1, 1, 0], []]);
});

test("refuses before prompting while a stale controller is still reachable", async () => {
  const { begun, restore } = await setUpRestore({
    ...PLAN,
    former: [{ name: "n2", address: "192.0.2.12", isAnswering: true }],
  });
  const result = await restore(["--yes"]);
  expect([result.status, result.err, begun()]).toEqual([1, expect.stringContaining("cctl shutdown 192.0.2.12"), []]);
});

test("refuses a truncated, modified or wrongly encrypted file by name, without contacting the node", async () => {
  const { host, peer, restore, bytes } = await setUpRestore();
  host.put("/other.key", (await generateBackupKeyPair()).key.reveal());
  expect((await restore(["--yes", "--key", "/other.key"])).err).toContain("/b.age was not encrypted for this key");
  host.put("/b.age", bytes.subarray(0, -100));
  expect((await restore(["--yes"])).err).toContain("/b.age is truncated");
  host.put(
    "/b.age",
    bytes.map((byte, at) => (at === bytes.length - 100 ? byte ^ 1 : byte)),
  );
  expect((await restore(["--yes"])).err).toContain("/b.age was modified");
  expect(peer.requests).toEqual([]);
});

test("reports the node's refusal together with the file name", async () => {
  const error = "the backup was made by a newer release, 9.0.0";
  const { restore } = await setUpRestore({ status: 400, body: { error, reason: "backup-newer" } });
  expect((await restore(["--yes"])).err).toMatch(/cannot restore \/b\.age: .* newer release, 9\.0\.0/);
});

test("sends the document to an unconfigured machine and follows its first boot to the end", async () => {
  const { host, begun, restore } = await setUpRestore({ ...PLAN, onto: "first-boot" }, "failed");
  host.put("/n4.yaml", "role: controller\n");
  const result = await restore(["--yes", "--config", "/n4.yaml"]);
  expect(JSON.parse(begun()[0]?.body ?? "")).toMatchObject({ document: "role: controller\n" });
  expect([result.status, result.err]).toEqual([1, expect.stringContaining("bootstrap op1 failed: kine fails")]);
  expect(result.out).not.toContain("restored:");
});

test("ends by naming cluster apply, in place of the steps to join by hand, if a cluster file manages the cluster", async () => {
  const { host, restore } = await setUpRestore();
  host.put("/home/ann/.corium/clusters/shop.json", JSON.stringify({ machines: { n1: { wasInService: true } } }));
  const { out } = await restore(["--yes"]);
  expect(out).toMatch(/cctl reset 192\.0\.2\.12 --destroy-cluster\nNext: .* cctl cluster apply -f FILE\n$/);
  expect(out).not.toContain("join-token");
});

describe("--rehearse", () => {
  const REHEARSAL: RestoreAnswer = {
    ...PLAN,
    onto: "first-boot",
    former: [],
    workloadTimeoutSeconds: 600,
    rehearsal: { blocked: ["pods"], reachable: ["DNS"], untested: ["Jobs"] },
  };
  const FINISHED: RestoreProgress = { state: "finished", missing: [], hints: [], durationSeconds: 125 };
  const FLAGS = ["--rehearse", "--yes"];

  test("shows the isolation, asks the node for a rehearsal, and ends with a verdict", async () => {
    const { peer, begun, restore } = await setUpRestore(REHEARSAL, "succeeded", [FINISHED]);
    const { status, out } = await restore(FLAGS);
    expect(out).toStartWith(`rehearsal of a restore on n1 (${peer.address}); the original cluster is not changed`);
    expect(out).toContain("  blocked:\n    - pods\n  the node itself may still reach:\n    - DNS\n");
    expect(out).toContain(
      `rehearsal passed: the workload ran after 2m5s\n  came back:\n    - the objects of cluster shop, from ${AT}, 3h30m ago\n  not tested:\n    - Jobs\n`,
    );
    expect([status, begun().map(({ body }) => String(body))]).toEqual([
      0,
      [expect.stringContaining('"rehearse":true')],
    ]);
  });

  test("fails if a volume has no copy, although the workload runs", async () => {
    const volumes = [{ name: "shop/db", path: "/v/db", action: "no-copy" }] as const;
    const { status, out } = await (await setUpRestore(REHEARSAL, "succeeded", [FINISHED], volumes)).restore(FLAGS);
    expect([status, out]).toEqual([
      1,
      expect.stringMatching(/FAILED: .*without all of its data[^]*did not come back:\n {4}- shop\/db: NO COPY/),
    ]);
  });

  test("fails and names the workloads that do not run", async () => {
    const waiting: RestoreProgress = { state: "waiting", missing: ["Deployment shop/web: not ready"], hints: [] };
    const { restore } = await setUpRestore(REHEARSAL, "succeeded", [waiting]);
    const { status, out } = await restore([...FLAGS, "--timeout", "1s"]);
    expect([status, out]).toEqual([
      1,
      expect.stringMatching(/FAILED: the workload did not run\n[^]*did not come back:\n {4}- Deployment shop/),
    ]);
  });

  test("is not continued by a command without the flag", async () => {
    const firstBoot = { sha256: "", answer: REHEARSAL, operation: "op1" };
    const { peer, restore } = await setUpRestore(REHEARSAL, "succeeded", [{ ...FINISHED, firstBoot }]);
    await restore(["--rehearse", "--dry-run"]);
    const { body } = peer.requests.find(({ path }) => path.includes("dryRun")) ?? {};
    firstBoot.sha256 = (JSON.parse(String(body)) as { sha256: string }).sha256;
    expect((await restore(FLAGS)).err).toContain("continues that restore");
    expect((await restore(["--dry-run"])).err).not.toContain("continues that restore");
  });

  test("refuses a machine that a cluster's record has by its fingerprint, MAC address or address", async () => {
    const { host, peer, restore } = await setUpRestore(REHEARSAL);
    for (const machine of [
      { fingerprint: peer.fingerprint },
      { fingerprint: "old", mac: MAC },
      { host: "127.0.0.1" },
    ]) {
      host.put("/home/ann/.corium/clusters/other.json", JSON.stringify({ machines: { w1: machine } }));
      expect((await restore(FLAGS)).err).toContain(
        "is a machine of the cluster in /home/ann/.corium/clusters/other.json",
      );
    }
    expect(peer.requests.filter(({ method }) => method !== "GET")).toEqual([]);
  });
});

describe("a conflict stops the restore, also with --yes, until --prefer chooses a side", () => {
  test("if the node reports it", async () => {
    const conflicts = [{ subject: "addons.db", sides: [{ id: "file", description: "older" }] }];
    const { begun, restore } = await setUpRestore({ ...PLAN, conflicts });
    const refused = await restore(["--yes"]);
    expect([refused.status, begun().length]).toEqual([1, 0]);
    expect(refused.out).toContain("file: older; to choose it, add --prefer addons.db=file");
    expect((await restore(["--yes", "--prefer", "addons.db=file"])).out).toContain("CHOSEN, file: older");
    expect(begun()).toHaveLength(1);
  });

  test("if the exception to a general choice is misspelled", async () => {
    const sides = ["disk", "backup"].map((id) => ({ id, description: "" }));
    const { begun, restore } = await setUpRestore({ ...PLAN, conflicts: [{ subject: "datastore", sides }] });
    const refused = await restore(["--yes", "--prefer", "backup", "--prefer", "datastor=disk"]);
    expect([refused.err, begun()]).toEqual([expect.stringContaining("did you mean datastore?"), []]);
    const agreeing = await restore(["--yes", "--prefer", "disk", "--prefer", "datastor=disk"]);
    expect([agreeing.err, begun()]).toEqual([expect.stringContaining("datastor=disk matches nothing"), []]);
  });

  test.each(["file", "pipe"])("if the store knows a controller that joined after the backup in a %s", async (kind) => {
    const { host, begun, restore } = await setUpRestore();
    if (kind === "pipe") turnBackupIntoPipe(host);
    const machine = (address: string, isController: boolean) => ({
      fingerprint: address,
      host: address,
      wasInService: true,
      isController,
    });
    const machines = {
      n2: machine("192.0.2.12", true),
      n3: machine("192.0.2.13", true),
      w1: machine("192.0.2.21", false),
    };
    host.put(
      "/home/ann/.corium/clusters/shop.json",
      JSON.stringify({ clusterId: SAMPLE_BACKUP_FACTS.cluster.id, machines }),
    );
    const refused = await restore(["--yes"]);
    expect([refused.status, begun().length]).toEqual([1, 0]);
    expect(refused.out).toContain("store: the backup lacks n3, which may have joined later");
    expect((await restore(["--yes", "--prefer", "controllers=backup"])).status).toBe(0);
  });
});

test("old controllers keep their data disks only if `cluster apply` rejoins them", () => {
  const wipes = (isFileManaged: boolean): boolean =>
    formatRejoinInstructions("n1", { ...PLAN, isOnDataDisk: true }, isFileManaged).includes("--wipe-disks");
  expect([wipes(true), wipes(false)]).toEqual([false, true]);
});

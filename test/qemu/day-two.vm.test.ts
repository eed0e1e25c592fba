// budget: 3000 s
/**
 * Tests that a node in service applies document changes, refuses changes to its identity, rolls back changes that break
 * k0s, and can be reset. One VM is used; each test continues from the previous one.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { startChartRepository } from "./harness/chart-repository.ts";
import { HELLO_ADDON_YAML, K0S_UNIT, MIRRORED_NODE_DOCUMENT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import {
  listManagedFileHashes,
  listManagedFileStats,
  readNodeDatabaseRows,
  readUnitRunState,
} from "./harness/inside.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { unpackTar } from "../support/unpack-tar.ts";

const base = `${MIRRORED_NODE_DOCUMENT}wireguard:
  - name: wg0
    address: 10.9.0.1/24
    listenPort: 51820
    generateKey: true
`;
const charts = await startChartRepository();
const addon = HELLO_ADDON_YAML.replace("https://charts.example.com", charts.url);
const withAddon = `${base}${addon}    values: { greeting: good morning }
`;

const disks = ["data-a", "data-b"].map((serial) => ({ serial, sizeMiB: 512 }));
const node = await openSingleVmNode(await getTestImage(), { name: "day-two", disks });
const { operator, file, operations } = node;
afterAll(async () => {
  charts.stop();
  await node.close();
});

const applyArgv = (document: string): string[] => ["apply", "node1", "--file", document, "--yes"];

/** Captures the state that must stay the same if nothing is written or restarted. */
async function snapshotState(): Promise<unknown> {
  const { shell } = node;
  return {
    files: await listManagedFileStats(shell),
    database: await readNodeDatabaseRows(shell),
    k0s: await readUnitRunState(shell, K0S_UNIT),
  };
}

describe("a node in service", () => {
  test("comes into service", async () => {
    const status = await node.switchOn(base);
    expect(status.storage.arrays).toMatchObject([{ name: "data", active: 2, expected: 2 }]);
    expect(status.overlay).toMatchObject([{ name: "wg0", up: true }]);
    expect((await readUnitRunState(node.shell, K0S_UNIT)).activeState).toBe("active");
    // k0s writes its own stacks a few seconds after it starts, which must not fall between two snapshots.
    await node.shell.must("until [ -e /var/lib/k0s/manifests/kuberouter/kube-router.yaml ]; do sleep 1; done");
  }, 2_000_000);

  test("plans a restart for an add-on, changes nothing in a dry run, and installs the release on apply", async () => {
    const { shell } = node;
    const document = file("addon.yaml", withAddon);
    const before = await snapshotState();
    const dry = await operator.must(["apply", "node1", "--file", document, "--dry-run"]);
    expect(dry).toContain("+ addons[hello] (safe)");
    expect(dry).toContain("restarts k0scontroller");
    expect(dry).toMatch(/\+ +- chartname: "site\/hello"/);
    expect(await snapshotState()).toEqual(before);

    const pid = (await readUnitRunState(shell, K0S_UNIT)).mainPid;
    const applied = await operator.must(applyArgv(document), 600_000);
    expect(applied).toContain("restarts k0scontroller");
    expect(applied).toContain("applied: restarted k0scontroller");
    expect(await shell.must("cat /etc/k0s/k0s.yaml")).toContain('chartname: "site/hello"');
    expect(await shell.must("cat /etc/corium/config.yaml")).toBe(withAddon.trimEnd());
    const k0s = await readUnitRunState(shell, K0S_UNIT);
    expect(k0s).toMatchObject({ activeState: "active", restarts: 0 });
    expect(k0s.mainPid).not.toBe(pid);
    const chart = await shell.must("k0s kubectl get chart -n kube-system k0s-addon-chart-hello -o json");
    expect(JSON.parse(chart)).toMatchObject({
      spec: { chartName: "site/hello", releaseName: "hello", version: "1.2.3", namespace: "hello" },
      status: { releaseName: "hello", revision: 1, version: "1.2.3" },
    });
    expect(charts.requests).toContain("GET /hello.tgz");
    const [last] = (await operations()).filter(({ kind }) => kind === "apply");
    expect(last?.phase).toBe("succeeded");
    expect((await operator.cctl(["diff", "node1"])).stdout).toBe("in-sync\n");
  }, 900_000);

  test("reports the same document as unchanged and writes nothing", async () => {
    const before = await snapshotState();
    expect(await operator.must(applyArgv(file("same.yaml", withAddon)))).toContain("unchanged");
    // The same holds for different text with the same meaning.
    expect(await operator.must(applyArgv(file("comment.yaml", `# a comment\n${withAddon}`)))).toContain("unchanged");
    expect(await snapshotState()).toEqual(before);
  }, 400_000);

  test("refuses the whole document and names the field if it changes the node's identity or drops a running add-on", async () => {
    const before = await snapshotState();
    const renamed = await operator.cctl(applyArgv(file("renamed.yaml", withAddon.replace("node1", "node2"))));
    expect([renamed.exitCode, renamed.stdout]).toEqual([1, ""]);
    expect(renamed.stderr).toContain('node.name: "node1" → "node2" (immutable)');
    const dropped = await operator.cctl(applyArgv(file("dropped.yaml", base)));
    expect([dropped.exitCode, dropped.stdout]).toEqual([1, ""]);
    expect(dropped.stderr).toContain("addons[hello]");
    expect(dropped.stderr).toContain("kubectl delete chart -n kube-system k0s-addon-chart-hello");
    // A change that is allowed by itself is not applied together with a refused one.
    const mixed = `${base.replace("node1", "node2")}upgrades: { automatic: download, source: { url: https://localhost/corium }, schedule: daily }\n`;
    const both = await operator.cctl(applyArgv(file("mixed.yaml", mixed)));
    expect(both.exitCode).toBe(1);
    expect(both.stderr).toContain("node.name");
    expect(both.stderr).toContain("addons[hello]");
    expect(await snapshotState()).toEqual(before);
    expect(await node.shell.must("hostname")).toBe("node1");
  }, 400_000);

  test("lets a readonly certificate read the status but not apply", async () => {
    const before = await snapshotState();
    await operator.must(["pki", "issue", "--role", "readonly", "--name", "viewer", "--to", "viewer"]);
    const timer = file(
      "viewer.yaml",
      `${withAddon}upgrades: { automatic: download, source: { url: https://localhost/corium }, schedule: weekly }\n`,
    );
    for (const dry of [[], ["--dry-run"]]) {
      const refused = await operator.cctl([...applyArgv(timer), ...dry, "--dir", "viewer"]);
      expect(refused.exitCode).toBe(4);
      expect(refused.stderr).toContain("this request requires the role");
      expect(refused.stderr).toContain("readonly");
    }
    expect(await operator.must(["status", "node1", "--dir", "viewer"])).toContain("in-service");
    expect(await snapshotState()).toEqual(before);
  }, 400_000);

  test("rolls back a change if k0s does not come back, and quotes the last log lines of k0s", async () => {
    const { shell } = node;
    const before = { content: await listManagedFileHashes(shell), database: await readNodeDatabaseRows(shell) };
    const pid = (await readUnitRunState(shell, K0S_UNIT)).mainPid;
    // k0s accepts this configuration but cannot start, because Corium's API already uses the port.
    const broken = `${withAddon}k0s: { patch: { spec: { api: { k0sApiPort: 7443 } } } }\n`;
    const failed = await operator.cctl(applyArgv(file("broken.yaml", broken)), 600_000);
    expect(failed.exitCode).toBe(1);
    expect(failed.stdout).toContain("restarts k0scontroller");
    expect(failed.stderr).toContain("the change was rolled back");
    expect(failed.stderr).toMatch(/EADDRINUSE|address already in use|port 7443 in use/i);

    const [last] = (await operations()).filter(({ kind }) => kind === "apply");
    expect(last?.phase).toBe("rolled-back");
    expect(last?.failureReason).toMatch(/EADDRINUSE|address already in use|port 7443 in use/i);
    expect(await listManagedFileHashes(shell)).toBe(before.content);
    const { documents, baseline } = await readNodeDatabaseRows(shell);
    expect({ documents, baseline }).toEqual({
      documents: before.database.documents,
      baseline: before.database.baseline,
    });
    const k0s = await readUnitRunState(shell, K0S_UNIT);
    expect(k0s.activeState).toBe("active");
    expect(k0s.mainPid).not.toBe(pid);
    expect(await shell.must("k0s kubectl get --raw /readyz")).toContain("ok");
    expect(await shell.must("k0s kubectl get chart -n kube-system k0s-addon-chart-hello -o name")).toContain("hello");
    expect((await operator.cctl(["diff", "node1"])).stdout).toBe("in-sync\n");
  }, 900_000);

  test("sets the upgrade timer without a restart, even after a failed apply", async () => {
    const { shell } = node;
    const k0s = await readUnitRunState(shell, K0S_UNIT);
    const timer = (schedule: string): string =>
      file(
        "timer.yaml",
        `${withAddon}upgrades: { automatic: download, source: { url: https://localhost/corium }, schedule: "${schedule}" }\n`,
      );
    for (const schedule of ["Mon *-*-* 03:00:00", "Tue *-*-* 04:30:00"]) {
      const applied = await operator.must(applyArgv(timer(schedule)), 300_000);
      expect(applied).toContain("restarts nothing");
      expect(applied).toContain("applied: nothing restarted");
      const shown = await shell.must("systemctl show corium-upgrade.timer -p ActiveState -p TimersCalendar");
      expect(shown).toContain("ActiveState=active");
      expect(shown).toContain(`OnCalendar=${schedule}`);
    }
    expect(await readUnitRunState(shell, K0S_UNIT)).toEqual(k0s);
    expect((await operator.cctl(["diff", "node1"])).stdout).toBe("in-sync\n");
  }, 700_000);

  test("serves kernel, boot and unit logs, and redacts a logged key from the support archive", async () => {
    const key = await node.shell.must("wg show wg0 private-key");
    await node.shell.must('echo "planted $(wg show wg0 private-key)" | systemd-cat -t planter && journalctl --sync');
    const logs = (...argv: string[]): Promise<string> => operator.must(["logs", "node1", ...argv], 180_000);
    expect(await logs("--kernel", "--boot", "--grep", "^Linux version")).toMatch(/^\S+ +kernel +info +Linux version /);
    expect(await logs("--boot", "--grep", "^planted", "--lines", "1")).toMatch(/ planted <secret>\n$/);
    expect(await logs("systemd-journald", "--since", "1d")).toContain("Journal started");

    const path = file("support.tar.zst", "");
    await operator.must(["support", "node1", "--file", path, "--force"], 480_000);
    const members = unpackTar(Bun.zstdDecompressSync(await Bun.file(path).bytes())) ?? [];
    const texts = new Map(members.map(({ name, content }) => [name, Buffer.from(content).toString()]));
    const part = (name: string): string | undefined => texts.get(`corium-support/${name}`);
    expect(part("CONTENTS.txt")).not.toContain(": missing: ");
    expect(part("journal/boot.log")).toContain("planted <secret>");
    expect(part("journal/corium.log")).toContain("corium-apid.service");
    expect(part("machine/mdstat.txt")).toContain("raid1");
    expect(part("machine/lsblk.txt")).toContain("data-a");
    expect(part("machine/wg.txt")).toContain("interface: wg0");
    expect(part("files/etc/k0s/k0s.yaml")).toContain("site/hello");
    expect(
      [...texts].filter(([, text]) => text.includes(key) || text.includes("good morning")).map(([name]) => name),
    ).toEqual([]);
  }, 700_000);

  test("erases itself and reboots on a reset", async () => {
    const plan = ["reset", "node1", "--destroy-cluster", "--yes", "--confirm", "node1"];
    expect(await operator.must(plan, 600_000)).toContain("the node reboots unclaimed, with a new fingerprint");
    await node.console.expect(/reboot: Restarting system/, 300_000);
  }, 900_000);
});

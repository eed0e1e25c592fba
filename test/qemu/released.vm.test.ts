// budget: 2400 s
/**
 * Tests that this release boots on a node that an earlier release installed (test/released). A VM gets that node's
 * state, runs k0s as the earlier release left it, and is power-cycled.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeAnswer, OperationsAnswer } from "../../api/wire.ts";
import { K0S_UNIT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { startVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { readReleasedNodeDatabase, readReleasedNodeFiles } from "../released/node.ts";
import { until } from "../../sandbox/until.ts";

const BOOT_MS = 600_000;
const LIMIT = { limitMs: 600_000, everyMs: 5000 };

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-released-"));
const disks = [await createSystemDiskOverlay(image, directory)];
let vm: Vm | undefined;
afterAll(async () => {
  await vm?.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function powerOn(): Promise<Vm> {
  vm = await startVm({ name: "released", memoryMiB: 1536, disks });
  // Nothing may be sent to the shell's port before the console is up, because GRUB would read it.
  await vm.console.expect(/phase: [a-z -]+\(slot A\)/, BOOT_MS);
  await vm.shell.waitReady(BOOT_MS);
  return vm;
}

const renderWriteScript = (path: string, content: string | Uint8Array, mode: string): string =>
  `mkdir -p "$(dirname ${path})" && base64 -d >${path} <<'END' && chmod ${mode} ${path}
${Buffer.from(content).toString("base64")}
END`;

const renderLinkScript = (path: string, target: string): string =>
  `mkdir -p "$(dirname ${path})" && ln -sf ${target} ${path}`;

/** Calls the API through the local socket, as root on the node would. */
async function callLocalApi<T>({ shell }: Vm, path: string, body?: object): Promise<T> {
  const post = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  const options = { unix: "/run/corium/api.sock", ...(body === undefined ? {} : post) };
  const script = `const answer = await fetch("http://node${path}", ${JSON.stringify(options)});
console.log(await answer.text());`;
  const run = "BUN_BE_BUN=1 /usr/bin/corium --config=/dev/null run --no-install --no-env-file /run/.ask.js";
  return JSON.parse(await shell.must(`cat >/run/.ask.js <<'END'\n${script}\nEND\n${run}`, BOOT_MS)) as T;
}

/** Reads the UIDs of the cluster and its add-on, which would change if either were recreated. */
const readUids = ({ shell }: Vm): Promise<string> =>
  shell.must(
    `k0s kubectl get namespace kube-system -o 'jsonpath={.metadata.uid}'; echo
     k0s kubectl get charts.helm.k0sproject.io k0s-addon-chart-web -n kube-system -o 'jsonpath={.metadata.uid}'`,
    BOOT_MS,
  );

const hasAddon = async ({ shell }: Vm): Promise<boolean> => {
  const argv = "get charts.helm.k0sproject.io k0s-addon-chart-web -n kube-system -o 'jsonpath={.status.releaseName}'";
  const found = await shell.run(`k0s kubectl ${argv}`, BOOT_MS);
  return found.exitCode === 0 && found.stdout.trim() === "web";
};

test(
  "a node from an earlier release is re-rendered once, keeps its cluster and add-on, and accepts an apply",
  async () => {
    const before = await powerOn();
    const { shell } = before;
    await shell.must("systemctl stop corium-bootstrap corium-apid && rm -f /var/lib/corium/corium.db*", BOOT_MS);
    await shell.must(renderWriteScript("/var/lib/corium/corium.db", readReleasedNodeDatabase("alone"), "600"));
    for (const [path, file] of readReleasedNodeFiles("alone")) {
      await shell.must(
        "target" in file ? renderLinkScript(path, file.target) : renderWriteScript(path, file.content, file.mode),
      );
    }
    // Activates the state as the earlier release would have at boot.
    await shell.must(`cp -a /var/lib/corium/etc/. /etc/ && hostname node1 && systemctl daemon-reload`, BOOT_MS);
    await shell.must(`systemctl start ${K0S_UNIT}`, BOOT_MS);
    await until("the add-on", () => hasAddon(before), LIMIT);
    const uidsBefore = await readUids(before);
    await shell.must("sync");
    await before.kill();
    await before.stop();

    const after = await powerOn();
    await until("the add-on", () => hasAddon(after), LIMIT);
    expect(await readUids(after)).toBe(uidsBefore);
    expect(await after.shell.must(`systemctl show ${K0S_UNIT} -p ExecStart`)).toContain(
      "--disable-components=autopilot,update-prober",
    );
    const node = await until(
      "in sync",
      async () => {
        const found = await callLocalApi<NodeAnswer>(after, "/v1/node");
        return found.config.state === "in-sync" && found;
      },
      LIMIT,
    );
    expect([node.phase, node.hostname, node.config.reasons]).toEqual(["in-service", "node1", []]);

    await after.shell.must("systemctl restart corium-apid", BOOT_MS);
    const { operations } = await callLocalApi<OperationsAnswer>(after, "/v1/operations");
    expect(operations.map(({ kind, phase }) => [kind, phase])).toEqual([
      ["render", "succeeded"],
      ["bootstrap", "succeeded"],
    ]);

    const document = `${await after.shell.must("cat /etc/corium/config.yaml")}\nupgrades: { automatic: download, source: { url: https://localhost/corium } }\n`;
    expect(await callLocalApi<object>(after, "/v1/config", { document })).toMatchObject({ status: "reconciled" });
    expect(await after.shell.must("systemctl is-active corium-upgrade.timer corium-disk-care.timer")).toBe(
      "active\nactive",
    );
  },
  4 * BOOT_MS,
);

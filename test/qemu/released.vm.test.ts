// budget: 2400 s
/**
 * A node that an earlier release installed (test/released) boots this one: a virtual machine is given its state, runs k0s as that
 * release left it, and is switched off and on.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeAnswer, OperationsAnswer } from "../../api/wire.ts";
import { K0S_UNIT } from "./harness/documents.ts";
import { testImage } from "./harness/image.ts";
import { installedSystem } from "./harness/installed.ts";
import { startVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { releasedDatabase, releasedFiles } from "../released/node.ts";
import { until } from "../../sandbox/until.ts";

const BOOT_MS = 600_000;
const LIMIT = { limitMs: 600_000, everyMs: 1000 };

const image = await testImage();
const directory = mkdtempSync(join(tmpdir(), "corium-released-"));
const disks = [await installedSystem(image, directory)];
let vm: Vm | undefined;
afterAll(async () => {
  await vm?.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function switchOn(): Promise<Vm> {
  vm = await startVm({ name: "released", memoryMiB: 1536, disks });
  // Nothing is typed on the shell's port before the console is up: GRUB would read it.
  await vm.console.expect(/phase: [a-z -]+\(slot A\)/, BOOT_MS);
  await vm.shell.waitReady(BOOT_MS);
  return vm;
}

const put = (path: string, content: string | Uint8Array, mode: string): string =>
  `mkdir -p "$(dirname ${path})" && base64 -d >${path} <<'END' && chmod ${mode} ${path}
${Buffer.from(content).toString("base64")}
END`;

const link = (path: string, target: string): string => `mkdir -p "$(dirname ${path})" && ln -sf ${target} ${path}`;

/** As a node's own root asks it. */
async function ask<T>({ shell }: Vm, path: string, posted?: object): Promise<T> {
  const post = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(posted) };
  const options = { unix: "/run/corium/api.sock", ...(posted === undefined ? {} : post) };
  const script = `const answer = await fetch("http://node${path}", ${JSON.stringify(options)});
console.log(await answer.text());`;
  const run = "BUN_BE_BUN=1 /usr/bin/corium --config=/dev/null run --no-install --no-env-file /run/.ask.js";
  return JSON.parse(await shell.must(`cat >/run/.ask.js <<'END'\n${script}\nEND\n${run}`)) as T;
}

/** The UIDs of the cluster and of its add-on: others if either were made anew. */
const identities = ({ shell }: Vm): Promise<string> =>
  shell.must(
    `k0s kubectl get namespace kube-system -o 'jsonpath={.metadata.uid}'; echo
     k0s kubectl get charts.helm.k0sproject.io k0s-addon-chart-web -n kube-system -o 'jsonpath={.metadata.uid}'`,
  );

const hasAddon = async ({ shell }: Vm): Promise<boolean> => {
  const argv = "get charts.helm.k0sproject.io k0s-addon-chart-web -n kube-system -o 'jsonpath={.status.releaseName}'";
  const found = await shell.run(`k0s kubectl ${argv}`);
  return found.exitCode === 0 && found.stdout.trim() === "web";
};

test(
  "a node of an earlier release is rendered anew once, keeps its cluster and its add-on, and takes an apply",
  async () => {
    const before = await switchOn();
    const { shell } = before;
    await shell.must("systemctl stop corium-bootstrap corium-apid && rm -f /var/lib/corium/corium.db*");
    await shell.must(put("/var/lib/corium/corium.db", releasedDatabase("alone"), "600"));
    for (const [path, file] of releasedFiles("alone")) {
      await shell.must("target" in file ? link(path, file.target) : put(path, file.content, file.mode));
    }
    // As the earlier release would have booted it.
    await shell.must(`cp -a /var/lib/corium/etc/. /etc/ && hostname node1 && systemctl daemon-reload`);
    await shell.must(`systemctl start ${K0S_UNIT}`, BOOT_MS);
    await until("the add-on", () => hasAddon(before), LIMIT);
    const known = await identities(before);
    await shell.must("sync");
    await before.kill();
    await before.stop();

    const after = await switchOn();
    await until("the add-on", () => hasAddon(after), LIMIT);
    expect(await identities(after)).toBe(known);
    expect(await after.shell.must(`systemctl show ${K0S_UNIT} -p ExecStart`)).toContain(
      "--disable-components=update-prober",
    );
    const node = await until(
      "in sync",
      async () => {
        const found = await ask<NodeAnswer>(after, "/v1/node");
        return found.config.state === "in-sync" && found;
      },
      LIMIT,
    );
    expect([node.phase, node.hostname, node.config.reasons]).toEqual(["in-service", "node1", []]);

    await after.shell.must("systemctl restart corium-apid");
    const { operations } = await ask<OperationsAnswer>(after, "/v1/operations");
    expect(operations.map(({ kind, phase }) => [kind, phase])).toEqual([
      ["render", "succeeded"],
      ["bootstrap", "succeeded"],
    ]);

    const document = `${await after.shell.must("cat /etc/corium/config.yaml")}\nupgrades: { automatic: download }\n`;
    expect(await ask<object>(after, "/v1/config", { document })).toMatchObject({ status: "reconciled" });
    expect(await after.shell.must("systemctl is-active corium-upgrade.timer corium-disk-care.timer")).toBe(
      "active\nactive",
    );
  },
  4 * BOOT_MS,
);

/**
 * Test cases for kernel modules, kubelet limits, logs, SSH and API access limits, with the image's real units and the
 * daemon's sandbox.
 */
import { expect } from "bun:test";
import { parse, stringify } from "yaml";
import type { SingleVmNode } from "../harness/one-node.ts";

const SLOW_MS = 300_000;
const DIAGNOSTICS =
  "journalctl -b -n 60 --no-pager -u corium-apid -u corium-ssh -u corium-log-upload -u collector -u 'modprobe@*'";
/** An SSH public key for which no private key exists. */
export const TEST_SSH_PUBLIC_KEY = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${"B".repeat(43)}`;
/** The addresses of the host and the guest on QEMU's user network. */
const [OPERATOR, NODE] = ["10.0.2.2", "10.0.2.15"];
const K0S_ARGUMENTS = "tr '\\0' ' ' </proc/$(systemctl show --value -p MainPID k0scontroller)/cmdline";
export const CHECK_SSH_BANNER_SCRIPT = "timeout 30 bash -c 'head -c 8 </dev/tcp/127.0.0.1/22' | grep SSH-2.0";

type Blocks = Readonly<Record<string, object>>;

const run = (node: SingleVmNode, script: string): Promise<string> =>
  node.shell.must(`(${script}) || { ${DIAGNOSTICS}; false; }`, SLOW_MS);
const runUntilSuccess = (node: SingleVmNode, script: string): Promise<string> =>
  run(node, `for try in $(seq 60); do ${script} && exit; sleep 1; done; false`);
const readDocument = (node: SingleVmNode): Promise<string> => run(node, "cat /etc/corium/config.yaml");

/** Applies the document, with `blocks` merged into its top-level blocks. */
async function apply(node: SingleVmNode, text: string, blocks: Blocks, within = "10m"): Promise<void> {
  const document = parse(text) as Record<string, object>;
  for (const [name, block] of Object.entries(blocks)) document[name] = { ...document[name], ...block };
  const file = node.file("host.yaml", stringify(document));
  const result = await node.operator.cctl(
    ["apply", "node1", "--file", file, "--yes", "--confirm-within", within],
    SLOW_MS,
  );
  expect(result.exitCode, `${result.stdout}${result.stderr}${await run(node, DIAGNOSTICS)}`).toBe(0);
}

const confirm = (node: SingleVmNode): Promise<string> => node.operator.must(["confirm", "node1"], SLOW_MS);

/** The test cases by name, which site.vm.test.ts runs on its shared node. */
export const CASES: Record<string, (node: SingleVmNode) => Promise<void>> = {
  async "a module, kubelet limits, logs, an SSH key and API limits are added and removed"(node) {
    const before = await readDocument(node);
    const collector = "/usr/lib/systemd/systemd-journal-remote --listen-http=127.0.0.1:19532 --split-mode=none";
    await run(node, `systemd-run -u collector ${collector} --output=/var/tmp/collected.journal`);
    await apply(node, before, {
      node: { modules: ["dummy"], kubelet: { maxPods: 50, eviction: { disk: "5%" } } },
      logs: { maxSize: "128Mi", upload: "http://127.0.0.1:19532" },
      access: { ssh: [TEST_SSH_PUBLIC_KEY] },
      api: { listen: [NODE], allowFrom: [OPERATOR] },
    });
    await confirm(node);
    await run(node, "test -d /sys/module/dummy");
    expect(await run(node, K0S_ARGUMENTS)).toMatch(/--max-pods=50 .*nodefs\.available<5%,/);
    await run(node, "journalctl -b -u systemd-journald | grep 'max 128'");
    await runUntilSuccess(node, "journalctl --file /var/tmp/collected.journal -n 1 -q | grep .");
    await run(node, `${CHECK_SSH_BANNER_SCRIPT} && grep '^root:.*/bin/bash$' /etc/passwd`);
    expect(await node.operator.must(["logs", "node1", "--unit", "corium-ssh"], SLOW_MS)).toContain("host key: SHA256:");

    await apply(node, before, {});
    await confirm(node);
    expect(await run(node, K0S_ARGUMENTS)).not.toContain("--max-pods");
    await run(node, "! systemctl is-active corium-ssh corium-log-upload && grep '^root:.*/nologin$' /etc/passwd");
    await run(node, "systemctl stop collector; rm /var/tmp/collected*.journal; modprobe -r dummy");
  },

  async "an api.allowFrom that locks the operator out can't be confirmed, and is rolled back"(node) {
    await apply(node, await readDocument(node), { api: { allowFrom: ["192.0.2.0/24"] } }, "1m");
    const refused = await node.operator.cctl(["confirm", "node1"], SLOW_MS);
    expect(refused.stderr, await run(node, DIAGNOSTICS)).toContain(
      `api.allowFrom does not include your address ${OPERATOR}`,
    );
    await node.until("the apply is taken back", async () => {
      const last = (await node.operations()).find(({ kind }) => kind === "apply");
      return last?.phase === "rolled-back";
    });
  },
};

/** Settings for the first boot's document, and a check that they are in effect, also after a power loss. */
export const KEPT = {
  yaml: `logs: { maxSize: 192Mi }\naccess: { ssh: ["${TEST_SSH_PUBLIC_KEY}"] }\n`,
  async expectIn(node: SingleVmNode): Promise<void> {
    await runUntilSuccess(node, CHECK_SSH_BANNER_SCRIPT);
    await run(node, "journalctl -b -u systemd-journald | grep 'max 192'");
    // The SSH host key must be the same in all boots.
    await run(node, "test $(journalctl -u corium-ssh -o cat | grep '^host key' | sort -u | wc -l) = 1");
  },
};

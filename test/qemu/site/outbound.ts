/** `trust`, `proxy` and `registries` on a machine: what systemd gives k0s (the stand-in), and what lies there for containerd. */
import { expect } from "bun:test";
import { AUTHORITY } from "../../fuzz/secrets.ts";
import type { OneNode } from "../harness/one-node.ts";

const SLOW_MS = 300_000;
const HOSTS = "/etc/k0s/registries/registry.invalid/hosts.toml";
const PASSWORD_FILE = "/etc/corium/secrets/outbound-case";

const registries = (login: string): string => `registries: [{ host: registry.invalid, user: me, ${login} }]\n`;

/** Nothing listens there, and nothing is fetched. The address of the tests' own machine is in the node's network. */
const WAY_OUT = `trust: { certificates: [${JSON.stringify(AUTHORITY)}] }
proxy: { https: "http://127.0.0.1:3128", exceptions: [site.invalid], user: me, password: "p@ss $word" }
`;

const run = (node: OneNode, script: string): Promise<string> => node.shell.must(script, SLOW_MS);
const journal = (node: OneNode): Promise<string> =>
  run(node, "journalctl -b -n 40 --no-pager -u corium-apid -u k0scontroller");
const apply = (node: OneNode, text: string, ...more: readonly string[]): Promise<string> =>
  node.operator.must(["apply", "node1", "--file", node.file("outbound.yaml", text), "--yes", ...more], SLOW_MS);

const PID = "systemctl show -p MainPID --value k0scontroller";

async function expectLogin(node: OneNode, password: string): Promise<void> {
  const found = await run(node, `stat -c %a ${HOSTS}; cat ${HOSTS}`);
  expect(found, await journal(node)).toStartWith("600");
  expect(found).toContain(`Basic ${Buffer.from(`me:${password}`).toString("base64")}"`);
}

async function expectWayOut(node: OneNode): Promise<void> {
  const environment = await run(node, `tr '\\0' '\\n' </proc/$(${PID})/environ`);
  const said = await journal(node);
  expect(environment, said).toContain("HTTPS_PROXY=http://me:p%40ss%20%24word@127.0.0.1:3128");
  expect(environment, said).toContain("SSL_CERT_DIR=/etc/ssl/certs:/etc/corium/outbound/trust");
  // The document's, and behind them the machine's own networks.
  expect(environment, said).toMatch(/^NO_PROXY=.*10\.244\.0\.0\/16.*site\.invalid,127\.0\.0\.1\/8,/m);
  expect(await run(node, "systemctl show k0scontroller; journalctl -b --no-pager -u k0scontroller")).not.toContain(
    "p%40ss",
  );
}

export const CASES: Record<string, (node: OneNode) => Promise<void>> = {
  "k0s restarts with proxy and CAs; a registry's password rotates without a restart": async (node) => {
    const running = `${await run(node, "cat /etc/corium/config.yaml")}\n`;
    const next = running + WAY_OUT + registries(`passwordFrom: { file: ${PASSWORD_FILE} }`);
    const secret = (text: string): string[] => ["--secret", `outbound-case=${node.file("password", text)}`];
    try {
      await apply(node, next, ...secret("first"));
      await expectWayOut(node);
      await expectLogin(node, "first");
      const pid = await run(node, PID);
      await apply(node, next, ...secret("second"));
      await expectLogin(node, "second");
      expect(await run(node, PID), await journal(node)).toBe(pid);
    } finally {
      await apply(node, running);
    }
    expect(await run(node, `cat /proc/$(${PID})/environ | tr '\\0' ' '`), await journal(node)).not.toContain("PROXY");
  },
};

export const KEPT = {
  yaml: WAY_OUT + registries("password: kept-over-boots"),
  async expectIn(node: OneNode): Promise<void> {
    await expectWayOut(node);
    await expectLogin(node, "kept-over-boots");
  },
};

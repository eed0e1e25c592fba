/** Logs in to the image's real sshd. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { REVOKE_CERTIFICATES_ROUTE } from "../../../api/revocation.ts";
import { formatSshScope, toSshKeyEntry } from "../../../api/revoked-keys.ts";
import { parseSshPublicKeys } from "../../../config/edit/ssh-keys.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { runOnSandboxHost, runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { testNeeding } from "../../runner/needs.ts";
import { eventually } from "../harness/eventually.ts";
import { unwrap } from "../../support/unwrap.ts";

const OPTIONS = ["BatchMode=yes", "IdentitiesOnly=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null"];

export function registerSshCase({ operator, network }: ContainerLab, node: ContainerNode): void {
  const { name, address } = node;
  const toKeyPath = (user: string): string => join(operator.directory, `${user}-ssh`);
  const logIn = (user: string) => {
    const options = ["-F", "none", "-i", toKeyPath(user), ...OPTIONS.map((option) => `-o${option}`)];
    return runOnSandboxHost([...network.enter, "ssh", ...options, `root@${address}`, "echo", "inside"]);
  };
  const waitForLogin = (user: string) =>
    eventually(`${user} to log in`, async () => (await logIn(user)).stdout === "inside\n");
  const changeKeys = (...argv: string[]) => operator.must(["access", "ssh", ...argv, "--yes"]);

  testNeeding(
    ["ssh"],
    "sshd refuses a revoked key that the document still lists, and still admits the others",
    async () => {
      for (const user of ["ann", "bob"]) {
        await runProgramOrThrow(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", user, "-f", toKeyPath(user)]);
        await changeKeys("add", name, "--file", `${user}-ssh.pub`);
        await waitForLogin(user);
      }
      // A joining node learns of a revocation in this way, after it has taken its document.
      const [{ fingerprint }] = unwrap(parseSshPublicKeys(readFileSync(`${toKeyPath("bob")}.pub`, "utf8"), "bob"));
      const certificates = [toSshKeyEntry({ action: "revoked", fingerprint, scope: formatSshScope(), serial: "01" })];
      const response = await fetch(`http://localhost${REVOKE_CERTIFICATES_ROUTE}`, {
        unix: `/proc/${node.initPid()}/root/run/corium/api.sock`,
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ certificates }),
      });
      expect(response.status, await response.text()).toBe(200);
      expect(await node.shell.must("cat /etc/ssh/corium_authorized_keys")).toContain("bob");
      await waitForLogin("ann");
      expect((await logIn("bob")).stderr).toContain("Permission denied (publickey)");
      await changeKeys("add", name, "--file", "bob-ssh.pub");
      await waitForLogin("bob");
      for (const user of ["ann", "bob"]) await changeKeys("revoke", name, "--key", user);
    },
  );
}

/** Logs in to the image's real sshd. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { runOnSandboxHost, runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { testNeeding } from "../../runner/needs.ts";
import { eventually } from "../harness/eventually.ts";

const OPTIONS = ["BatchMode=yes", "IdentitiesOnly=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null"];

export function registerSshCase({ operator, network }: ContainerLab, { name, address, shell }: ContainerNode): void {
  const toKeyPath = (user: string): string => join(operator.directory, user);
  const logIn = (user: string) => {
    const options = ["-F", "none", "-i", toKeyPath(user), ...OPTIONS.map((option) => `-o${option}`)];
    return runOnSandboxHost([...network.enter, "ssh", ...options, `root@${address}`, "echo", "inside"]);
  };
  const waitForLogin = (user: string) =>
    eventually(`${user} to log in`, async () => (await logIn(user)).stdout === "inside\n");
  const changeKeys = (...argv: string[]) => operator.must(["access", "ssh", ...argv, "--yes"]);

  testNeeding(["ssh"], "sshd refuses a revoked key even if it is listed, and still admits the others", async () => {
    for (const user of ["ann", "bob"]) {
      await runProgramOrThrow(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", user, "-f", toKeyPath(user)]);
      await changeKeys("add", name, "--file", `${user}.pub`);
      await waitForLogin(user);
    }
    await changeKeys("revoke", name, "--key", "bob");
    await shell.must(`echo '${readFileSync(`${toKeyPath("bob")}.pub`, "utf8")}' >>/etc/ssh/corium_authorized_keys`);
    await waitForLogin("ann");
    expect((await logIn("bob")).stderr).toContain("Permission denied (publickey)");
    await changeKeys("add", name, "--file", "bob.pub");
    await waitForLogin("bob");
    for (const user of ["ann", "bob"]) await changeKeys("revoke", name, "--key", user);
  });
}

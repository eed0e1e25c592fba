/** Resets a node with its claim kept, and gives it another role without using its console. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { cctlExitCodes } from "../../../cctl/cli/context.ts";
import { FIRST_BOOT_TIMEOUT_MS, renderTestNodeDocument } from "../../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { until } from "../../../sandbox/until.ts";

export function registerKeepClaimCase({ operator, k0s }: ContainerLab, node: ContainerNode, number: number): void {
  const { name } = node;
  const statusAs = async (user: string): Promise<number> =>
    (await operator.cctl(["status", name, "--dir", user])).exitCode;

  test("a reset that keeps the claim keeps the fingerprint and the revocations, and allows another role", async () => {
    for (const user of ["bob", "eve"])
      await operator.must(["pki", "issue", "--to", user, "--name", user, "--role", "readonly"]);
    await operator.must(["pki", "revoke", "eve", "--yes"]);
    const before = await operator.status(name);

    const reset = ["reset", name, "--keep-claim", "--destroy-cluster", "--confirm", name];
    expect(await operator.must(reset, FIRST_BOOT_TIMEOUT_MS)).toContain("still claimed");
    await node.console.expect(/waiting: a new document: this node was reset/, FIRST_BOOT_TIMEOUT_MS);
    await until("the API responds", async () => (await statusAs("bob")) === cctlExitCodes.done, { everyMs: 500 });
    // This comes before the admin's next command, which could send the revocation again.
    expect(await statusAs("eve")).toBe(cctlExitCodes.notAuthorised);
    expect(await operator.status(name)).toMatchObject({
      hostname: "corium",
      bootstrapped: false,
      management: before?.management,
    });
    // The lab links its image bundle into this directory again at every boot.
    expect(await node.shell.must("find /var/lib/k0s -mindepth 1 -printf '%P\\n'")).toBe(
      k0s.images === undefined ? "" : "images\nimages/preloaded.tar",
    );
    expect(await node.shell.must("find /etc/corium /var/lib/corium -name config.yaml")).toBe("");

    const controller = { name, number, role: "controller" } as const;
    writeFileSync(join(operator.directory, "controller.yaml"), renderTestNodeDocument(controller, [controller]));
    await operator.must(["apply", name, "--file", "controller.yaml", "--yes"], FIRST_BOOT_TIMEOUT_MS);
    expect((await operator.waitInService(name, FIRST_BOOT_TIMEOUT_MS)).role).toBe("controller");
  });
}

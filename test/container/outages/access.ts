/** Leaked kubeconfigs. These steps need a real k0s, because the simulator has no RBAC. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { checkServerIdentity, type PeerCertificate } from "node:tls";
import { runCctlOrThrow } from "../cluster-file/run.ts";
import { KUBECONFIG_FILE } from "../cluster-file/site.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { expectWritableAndHealthy, listControllers } from "./clusters.ts";

const cctl = (site: LifeSite, line: string): Promise<string> => runCctlOrThrow(site.lab.operator, line.split(" "));

const readOperatorFile = ({ lab }: LifeSite, file: string): string =>
  readFileSync(join(lab.operator.directory, file), "utf8");

/** Waits until every controller's API server responds with this status to the kubeconfig in the operator's `file`. */
export async function expectListStatus(site: LifeSite, file: string, resource: string, status: number): Promise<void> {
  const kubeconfig = readOperatorFile(site, file);
  const pem = (name: string): string => atob(new RegExp(`${name}-data: (\\S+)`).exec(kubeconfig)?.[1] ?? "");
  const tls = {
    ca: pem("certificate-authority"),
    cert: pem("client-certificate"),
    key: pem("client-key"),
    checkServerIdentity: (_: string, peer: PeerCertificate) => checkServerIdentity("kubernetes", peer),
  };
  for (const name of listControllers(site)) {
    const port = await site.lab.network.forward(site.node(name).address, 6443);
    const url = `https://127.0.0.1:${port}/api/v1/namespaces/default/${resource}`;
    await eventually(`${name} to respond to ${file} with ${status}`, async () => {
      const response = await fetch(url, { tls, keepalive: false, signal: AbortSignal.timeout(5000) });
      return response.status === status;
    });
  }
}

export async function expectRevokedKubeconfigRefused(site: LifeSite): Promise<void> {
  const [first, last] = [listControllers(site)[0], listControllers(site).at(-1)];
  await cctl(site, `kubeconfig ${first} --user eve --role view --lifetime 8h --output-file eve.conf`);
  await expectListStatus(site, "eve.conf", "pods", 200);
  await expectListStatus(site, "eve.conf", "secrets", 403);
  await cctl(site, `access kubeconfig revoke ${last} --user eve --yes`);
  await expectListStatus(site, "eve.conf", "pods", 403);

  await expectListStatus(site, KUBECONFIG_FILE, "secrets", 200);
  const id = /corium:kubeconfig:.*:(\w+)/.exec(readOperatorFile(site, KUBECONFIG_FILE))?.[1];
  await cctl(site, `access kubeconfig revoke ${last} ${id} --yes`);
  await expectListStatus(site, KUBECONFIG_FILE, "secrets", 403);
  expect(await site.apply()).toContain(`${KUBECONFIG_FILE} was revoked`);
  await expectListStatus(site, KUBECONFIG_FILE, "secrets", 200);

  expect(await cctl(site, `kubeconfig ${first} --emergency --output-file emergency.conf`)).toContain("emergency key");
  await expectListStatus(site, "emergency.conf", "secrets", 200);
}

export async function expectOperatorRevokedWhileKubernetesIsDown(site: LifeSite): Promise<void> {
  const controllers = listControllers(site);
  const onControllers = (command: string): Promise<unknown> =>
    Promise.all(controllers.map((name) => site.node(name).shell.must(command)));
  await cctl(site, "pki issue --to bob --name bob --role admin");
  await cctl(site, `--dir bob kubeconfig ${controllers[0]} --user bob --output-file bob.conf`);
  await expectListStatus(site, "bob.conf", "secrets", 200);

  await onControllers("systemctl stop k0scontroller");
  try {
    expect(await cctl(site, "pki revoke bob --yes")).toContain("has not revoked their kubeconfigs yet");
    await expect(cctl(site, `--dir bob health ${controllers[0]}`)).rejects.toThrow("certificate was revoked");
  } finally {
    await onControllers("systemctl start k0scontroller");
  }
  // An API server that is starting refuses everybody, so the refusal counts only once it accepts another kubeconfig.
  await expectListStatus(site, KUBECONFIG_FILE, "secrets", 200);
  await expectListStatus(site, "bob.conf", "secrets", 403);
  await expectWritableAndHealthy(site);
}

/** Restores a single node in place. */
export async function expectRevocationsSurviveRestore(site: LifeSite): Promise<void> {
  const [node] = listControllers(site);
  await cctl(site, "pki issue --to ida --name ida --role admin");
  const key = `${site.lab.operator.launch.env["CORIUM_DIR"]}/backups.key`;
  await cctl(site, "pki issue --to dan --name dan --role readonly");
  for (const user of ["dan", "fay", "gus"])
    await cctl(site, `kubeconfig ${node} --user ${user} --role admin --output-file ${user}.conf`);
  await cctl(site, `backup ${node} --file grants.age --yes`);
  expect(await cctl(site, "pki revoke dan --yes")).toContain("Revoked their kubeconfigs");
  await cctl(site, `access kubeconfig revoke ${node} --user fay --yes`);

  // The colleague's store has neither revocation.
  const output = await cctl(site, `--dir ida restore ${node} grants.age --key ${key} --yes`);
  expect(output).toMatch(/brought back these kubeconfigs[^]*\n\w+ +gus .* valid/);
  await expectListStatus(site, "gus.conf", "secrets", 200);
  await expectListStatus(site, "dan.conf", "secrets", 403);
  await expectListStatus(site, "fay.conf", "secrets", 403);
  await expectWritableAndHealthy(site);
}

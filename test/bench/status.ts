import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathWithKubernetesTools } from "../runner/needs.ts";
import { createDaemonHarness } from "../support/daemon.ts";
import type { Benchmark } from "./model.ts";
import { runAndMeasureCpuMs, formatProgramTimes, timePrograms } from "./programs.ts";

export const statusBenchmark: Benchmark = {
  name: "status",
  title: "cctl status against kubectl get --raw of the same route, of one daemon, with one client certificate",
  async run() {
    const kubectl = Bun.which("kubectl", { PATH: pathWithKubernetesTools });
    if (kubectl === null)
      return ["kubectl is not installed; ./dev test kubernetes/ puts it into out/kubernetes, by micromamba"];
    const program = createDaemonHarness();
    try {
      program.build();
      const daemon = await program.start();
      const address = `127.0.0.1:${daemon.port}`;
      const env = { HOME: program.folder, KUBECONFIG: join(program.folder, "kubeconfig") };
      const cctl = [program.corium, "cctl"];
      const claim = ["--code", daemon.enrollment().code ?? "", "--fingerprint", daemon.fingerprint, "--name", "n1"];
      for (const argv of [
        ["pki", "init"],
        ["enroll", address, ...claim],
        ["pki", "export"],
      ])
        runAndMeasureCpuMs([...cctl, ...argv], env);
      writeFileSync(env.KUBECONFIG, kubeconfigFor(address, join(program.folder, ".corium")));
      const times = timePrograms(
        { "cctl status": [...cctl, "status", "n1"], "kubectl get --raw": [kubectl, "get", "--raw", "/v1/node"] },
        env,
      );
      const ratio = times["cctl status"].wallMs / times["kubectl get --raw"].wallMs;
      return [
        ...formatProgramTimes(times),
        `cctl takes ${ratio.toFixed(2)} times as long as kubectl; the goal is at most 1`,
      ];
    } finally {
      await program.dispose();
    }
  },
};

/** Builds a kubeconfig with which kubectl also verifies the node, by the name in its certificate. */
function kubeconfigFor(address: string, store: string): string {
  const certificate = join(store, "nodes/n1.crt");
  const name = /^DNS:([^,]+)/.exec(new X509Certificate(readFileSync(certificate)).subjectAltName ?? "")?.[1];
  const cluster = { server: `https://${address}`, "certificate-authority": certificate, "tls-server-name": name };
  const user = { "client-certificate": join(store, "client.crt"), "client-key": join(store, "client.key") };
  return JSON.stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "n1", cluster }],
    users: [{ name: "n1", user }],
    contexts: [{ name: "n1", context: { cluster: "n1", user: "n1" } }],
    "current-context": "n1",
  });
}

import { expect, test } from "bun:test";
import { fakeHost } from "../test/support/fake-host.ts";
import { fakeK0s } from "../test/support/fake-k0s.ts";
import { KUBELET_KUBECONFIG_PATH as KUBECONFIG, kubeletCertificatePath } from "./paths.ts";
import { k0sStepExecutors } from "./run-steps.ts";

const STANDARD = kubeletCertificatePath("/var/lib/kubelet", "client");
const DEFAULT = kubeletCertificatePath("/var/lib/k0s/kubelet", "client");

test.each<[string, Record<string, string>, string[]]>([
  ["keeps a kubeconfig and its certificate", { [KUBECONFIG]: STANDARD, [STANDARD]: "pem" }, [KUBECONFIG, STANDARD]],
  ["removes a kubeconfig without its certificate", { [KUBECONFIG]: STANDARD }, []],
  ["removes a kubeconfig for the other directory", { [KUBECONFIG]: DEFAULT, [DEFAULT]: "pem" }, [DEFAULT]],
  ["removes a certificate without its kubeconfig", { [STANDARD]: "pem" }, []],
])("installing k0s %s", async (_, files, kept) => {
  const host = fakeHost({ files, programs: { k0s: fakeK0s().program } });
  const argv = ["install", "worker", "--kubelet-root-dir", "/var/lib/kubelet"];
  const installed = await k0sStepExecutors["k0s:install"].run(
    { kind: "k0s:install", id: "k0s:install", title: "", unit: "k0sworker", argv, files: [] },
    { host, secrets: new Map(), report: () => undefined },
  );
  expect(installed.ok).toBe(true);
  expect(Object.keys(files).filter((path) => host.text(path) !== undefined)).toEqual(kept);
});

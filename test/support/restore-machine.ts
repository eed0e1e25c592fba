/** A fake machine and backups for the tests of the restore routes. */
import { expect } from "bun:test";
import type { BackupMetadata } from "../../lib/archive/model.ts";
import { fail } from "../../lib/core/app-error.ts";
import { PARTIAL_BACKUP_UPLOAD_PATH } from "../../supervisor/restore/datastore/staged.ts";
import { isOperationFinished } from "../../api/records.ts";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import type { RestoreDependencies } from "../../supervisor/restore/model.ts";
import { fakeApi } from "./fake-api.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "./first-boot.ts";
import {
  SAMPLE_CLUSTER_CA,
  installRestoreTools,
  SQLITE_DATASTORE_PATH,
  packK0sArchive,
  createTestRestoreService,
} from "./restoring.ts";
import { until } from "../../sandbox/until.ts";
import { k0sError, k0sOf } from "./fake-k0s.ts";

export const SINGLE = "role: single\ncluster: { name: shop }\nnode: { name: n1 }\n";
export const CONTROLLER = SINGLE.replace("single", "controller");
export const THREE_CONTROLLERS: Partial<BackupMetadata> = {
  role: "controller",
  datastore: "etcd",
  controllers: [
    { name: "n1", address: "192.168.1.10", isSelf: true },
    { name: "n2", address: "192.168.1.12", isSelf: false },
    { name: "n3", address: "192.168.1.13", isSelf: false },
  ],
};

export const MANIFESTS = "/var/lib/k0s/manifests";
/** Files that k0s 1.35 writes itself; 1.36 has no `helm` and no `etcd-member`. */
export const OWN_MANIFESTS = [
  "coredns/coredns.yaml",
  "etcd-member/etcd-crd-etcd.k0sproject.io_etcdmembers.yaml",
  "helm/0_helm_extension_hello.yaml",
  "konnectivity/konnectivity-agent.yaml",
  "kubeproxy/kube-proxy.yaml",
  "kuberouter/kube-router.yaml",
  "metricserver/metric_server.yaml",
];
export const WITH_STACKS = packK0sArchive({
  "kine-state-backup.db": "as in the backup",
  "pki/ca.crt": SAMPLE_CLUSTER_CA,
  "pki/ca.key": "its key",
  ...Object.fromEntries([...OWN_MANIFESTS, "site/cm.yaml"].map((name) => [`manifests/${name}`, "the backup's"])),
});

/** Creates a machine, which is in service if a document is given. */
export async function createMachine(document?: string, more: Partial<RestoreDependencies> = {}) {
  const of = createFirstBootMachine(document);
  const { host, state } = of;
  installRestoreTools(host);
  // A restore must not depend on the cluster that it replaces.
  k0sOf(host).on("kubectl get nodes", k0sError("connection refused"));
  const firstBoot = () => runBootstrap(createFakeBootstrapServices(of));
  if (document !== undefined) {
    expect(await firstBoot()).toBe(0);
    host.put(SQLITE_DATASTORE_PATH, "as it was");
    host.put(`${SQLITE_DATASTORE_PATH}-wal`, "its log");
    host.put("/var/lib/k0s/pki/ca.crt", SAMPLE_CLUSTER_CA);
    host.sync();
  }
  const { readInventory } = createFakeBootstrapServices(of);
  const api = await fakeApi({
    host,
    state,
    restore: createTestRestoreService(host, state, { readInventory, ...more }),
  });
  const ended = () =>
    until("it is over", async () =>
      state.operations.list().find((one, at) => at === 0 && isOperationFinished(one.phase)),
    );
  // The encrypted upload stays on disk for half an hour, so the snapshot ignores it.
  const snapshot = () =>
    JSON.stringify([
      host
        .paths()
        .filter((path) => path !== PARTIAL_BACKUP_UPLOAD_PATH)
        .map((path) => [path, host.text(path)]),
      state.operations.list(),
    ]);
  const answerAt = (...addresses: readonly string[]) =>
    host.setHttp(async ({ url }) => fail(addresses.includes(new URL(url).host) ? "tls" : "refused", "no"));
  return { of, host, state, api, firstBoot, ended, snapshot, answerAt };
}

/** Reproduces the troubleshooting page's entries about the outages of a running cluster. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { createDiskWriteWatcher } from "../../supervisor/space/write-watch.ts";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState, openState } from "../../state/open.ts";
import { renderStatusLines } from "../../supervisor/console/frame.ts";
import { describeFailedChecks } from "../../supervisor/status/health.ts";
import type { NodeStatusDependencies } from "../../supervisor/status/sources.ts";
import { createDatastoreWatcher } from "../../supervisor/cluster/datastore-watch.ts";
import { createEtcdWatcher } from "../../supervisor/cluster/etcd-watch.ts";
import { createLayerWatcher } from "../../supervisor/applications/layer-watch.ts";
import { createSimAuthority, issueSimCertificate } from "../qemu/k0s-sim/certificates.ts";
import { createClusterSite } from "../stories/cluster-site.ts";
import { writeBootstrappedState } from "../support/daemon.ts";
import { damageDatabase } from "../support/damaged-database.ts";
import { makeDocument } from "../support/document-fixture.ts";
import { createFakeEtcd, fillFakeEtcd, joinFakeEtcd } from "../support/fake-etcd.ts";
import { fakeHost } from "../support/fake-host.ts";
import { createFakeSnapshots } from "../support/fake-snapshots.ts";
import { createSpaceTestNode } from "../support/space-fixture.ts";
import { createStatusTestHost, createTestStatusService, markBootstrapped } from "../support/status-fixture.ts";
import { createWatchedCluster, loadCapturedCase } from "../support/watched-workloads.ts";

const PKI = "/var/lib/k0s/pki";
const createWatchPorts = () => ({ state: createInMemoryState(), memoryPath: "/run/corium/watch.json", emit: () => {} });

async function reportFailedChecks(dependencies: Partial<NodeStatusDependencies>): Promise<string> {
  const state = createInMemoryState();
  markBootstrapped(state);
  const { health } = await createTestStatusService(state, dependencies).node();
  return describeFailedChecks(health.checks).join("\n");
}

async function issueCertificate(): Promise<string> {
  const subject = { commonName: "192.0.2.1", organization: "etcd-peer", sans: ["192.0.2.1"] };
  return (await issueSimCertificate(await createSimAuthority("ca"), subject)).cert;
}

export async function reportReadOnlyDisk(): Promise<string> {
  const host = createStatusTestHost({
    files: { "/proc/self/mountinfo": "1 1 8:1 / /var rw - ext4 /dev/sda rw\n" },
    programs: { touch: () => ({ exitCode: 1, stderr: "touch: setting times of '/var': Read-only file system\n" }) },
  });
  const document = makeDocument({ role: "single" });
  const watch = createDiskWriteWatcher({ ...createWatchPorts(), host, document: () => document });
  await watch.round();
  return reportFailedChecks({ healthProblems: watch.healthProblems });
}

export async function reportDamagedDatabase(): Promise<string> {
  const paths = nodePaths(mkdtempSync(`${tmpdir()}/corium-damaged-`));
  writeBootstrappedState(paths.stateDir, "role: single\n");
  damageDatabase(paths.stateDir);
  const opened = openState(paths);
  rmSync(paths.stateDir, { recursive: true });
  if (opened.ok) return "the database was opened";
  const node = await createTestStatusService(createInMemoryState(), { stateProblem: opened.error }).node();
  return renderStatusLines({ version: "1.2.3", hostname: "n1", addresses: [], events: [], node }).join("\n");
}

export async function reportDamagedImage(): Promise<string> {
  const [host, ports] = [fakeHost(), createWatchPorts()];
  const containerd = createFakeSnapshots(host);
  for (const { directory } of containerd.addImage("shop:1", { shop: "the shop" })) host.put(`${directory}/shop`, "");
  await createLayerWatcher({
    ...ports,
    host,
    store: containerd.store,
    recordPath: "/var/lib/corium/layers.json",
  }).round();
  return ports.state.events
    .last()
    .map(({ message }) => message)
    .join("\n");
}

export function reportFullDisk(): Promise<string> {
  const { disk, space } = createSpaceTestNode();
  disk.availableBytes = 0;
  return reportFailedChecks({ space });
}

export async function reportPendingWorkload(): Promise<string> {
  const cluster = await createWatchedCluster();
  cluster.add(loadCapturedCase("unschedulable"));
  await cluster.run(120);
  return reportFailedChecks({ healthProblems: cluster.watcher.healthProblems });
}

export async function reportExpiredCertificate(): Promise<string> {
  const files = { [`${PKI}/server.crt`]: await issueCertificate() };
  return reportFailedChecks({ host: createStatusTestHost({ nowMs: Date.UTC(2200, 0, 1), files }) });
}

export async function reportFullEtcd(): Promise<string> {
  const [host, etcd] = [createStatusTestHost(), createFakeEtcd()];
  await joinFakeEtcd(etcd, host);
  fillFakeEtcd(etcd);
  const watch = createDatastoreWatcher({ ...createWatchPorts(), host, type: () => "etcd", etcd: () => undefined });
  await watch.round();
  return reportFailedChecks({ healthProblems: watch.healthProblems });
}

export async function reportLostQuorum(): Promise<string> {
  const members = [1, 2, 3].map((number) => ({ name: `n${number}`, peerURLs: [`https://192.0.2.${number}:2380`] }));
  const pem = await issueCertificate();
  const host = createStatusTestHost({
    files: { [`${PKI}/etcd/ca.crt`]: pem, [`${PKI}/etcd/peer.crt`]: pem, [`${PKI}/etcd/peer.key`]: "key" },
    http: async ({ url }) =>
      url.includes("192.0.2.1:")
        ? ok({ status: 200, url, body: Buffer.from(JSON.stringify(members)) })
        : fail("refused", "connection refused"),
  });
  const watch = createEtcdWatcher({ ...createWatchPorts(), host, hasEtcd: () => true });
  await watch.round();
  await host.clock.sleep(60_000);
  await watch.round();
  return reportFailedChecks({ healthProblems: watch.healthProblems });
}

export async function fetchEmergencyKubeconfig(): Promise<string> {
  const site = createClusterSite();
  try {
    await site.boot("c1", 11);
    site.write(["c1"]);
    await site.apply();
    return (await site.cctl("kubeconfig c1 --emergency")).err;
  } finally {
    await site.close();
  }
}

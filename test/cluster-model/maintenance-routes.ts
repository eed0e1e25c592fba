/** The model's routes for upgrades, renewals and rotations. Like the real ones, they do not check the quorum. */
import type { LeaseBody } from "../../api/upgrade-cluster.ts";
import type { ReleaseAnswer, StageUpgradeBody, UpgradeAnswer, UpgradePlan } from "../../api/upgrade.ts";
import { withEtcd } from "./cluster-routes.ts";
import { DURATIONS_MS, type Machine, findOpenOperation, powerOff, powerOn, stopK0s, work } from "./cluster.ts";
import { noteRequest, restartK0s, startOperation, stopK0sOnRequest } from "./operations.ts";
import { type ModelRequest, type Reply, refuse, reply } from "./reply.ts";

const BUSY = refuse("busy", "another operation is open");

export const MAINTENANCE_ROUTES = {
  "POST /v1/kubelet/certificate": renewKubelet,
  "POST /v1/lifecycle/announce": (): Reply => reply({ announced: true }),
  "POST /v1/registries/login": (): Reply => reply({ verdict: "accepted" }),
  "GET /v1/upgrade": getReleases,
  "POST /v1/upgrade/stage": stageRelease,
  "POST /v1/upgrade/apply": bootRelease,
  "POST /v1/upgrade/lease": withEtcd<LeaseBody>(({ cluster, body }) =>
    reply((cluster.lease = { holder: body.run, until: "2100-01-01T00:00:00Z" })),
  ),
  "POST /v1/upgrade/lease/release": withEtcd(({ cluster }) => {
    cluster.lease = undefined;
    return reply({});
  }),
};

function renewKubelet(request: ModelRequest): Reply {
  const { cluster, machine, isDryRun } = request;
  if (machine.kubeletCertificate === "valid") return reply({ status: "unchanged" });
  if (isDryRun) return reply({ status: "planned" });
  if (findOpenOperation(machine) !== undefined) return BUSY;
  noteRequest(request, "renewal sent");
  const operation = startOperation(request, "certificate-renew");
  const end = (): void => {
    const hasFailed = machine.kubeletCertificate === "unrenewable";
    if (hasFailed) stopK0s(cluster, machine);
    else machine.kubeletCertificate = "valid";
    [operation.phase, machine.recover] = [hasFailed ? "failed" : "succeeded", undefined];
  };
  machine.recover = end;
  void restartK0s(request, true).then(end);
  return reply({ status: "renewing", operation: operation.id }, 202);
}

const toRelease = (version: string): ReleaseAnswer => ({ version, digest: version, k0sVersion: "v1.36.4+k0s.0" });

function planUpgrade({ releases }: Machine, version: string): UpgradePlan {
  return { from: toRelease(releases.running), to: toRelease(version), k0s: "same", effects: [], oneWay: [] };
}

function getReleases({ machine }: ModelRequest): Reply {
  const { running, staged } = machine.releases;
  const open = findOpenOperation(machine);
  return reply<UpgradeAnswer>({
    architecture: "amd64",
    running: toRelease(running),
    ...(staged !== undefined && { target: { ...toRelease(staged), state: "staged" } }),
    ...(open?.kind === "upgrade" && { operation: { id: open.id, kind: open.kind } }),
    failed: [],
    snapshots: [],
  });
}

/** The number in the bundle's URL is its version. */
function stageRelease({ machine, body, isDryRun }: ModelRequest<StageUpgradeBody>): Reply {
  const { releases } = machine;
  releases.offered = body.url?.replaceAll(/\D/g, "") ?? releases.offered ?? "";
  if (releases.offered === releases.running) return refuse("already-running", "the node runs this release");
  if (!isDryRun) releases.staged = releases.offered;
  return reply({ plan: planUpgrade(machine, releases.offered) });
}

function bootRelease(request: ModelRequest): Reply {
  const { cluster, machine, isDryRun } = request;
  const { releases } = machine;
  if (releases.staged === undefined) throw new Error(`${machine.name} has no staged release`);
  if (findOpenOperation(machine) !== undefined) return BUSY;
  const plan = planUpgrade(machine, releases.staged);
  if (isDryRun) return reply({ plan });
  noteRequest(request, "upgrade sent");
  const operation = startOperation(request, "upgrade");
  machine.recover = () => {
    [releases.running, releases.staged] = [plan.to.version, undefined];
    [operation.phase, machine.recover] = ["succeeded", undefined];
  };
  const reboot = async (): Promise<void> => {
    await work(cluster, machine, DURATIONS_MS.write);
    stopK0sOnRequest(request);
    // cctl knows of this reboot, so it excuses no later loss of the quorum.
    const { failedAtMs } = cluster;
    powerOff(cluster, machine);
    cluster.failedAtMs = failedAtMs;
    await work(cluster, machine, DURATIONS_MS.controllerRestart);
    powerOn(machine);
  };
  void reboot();
  return reply({ plan, operation: operation.id }, 202);
}

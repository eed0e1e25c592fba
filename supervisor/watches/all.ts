/** Wires up all of the daemon's watches: their dependencies, their memory files, and where each one runs. */
import { mayBeSeveral } from "../../apply/cluster-content.ts";
import { SYSTEM_ARRAY } from "../../boot/mirror/report.ts";
import type { Paths } from "../../lib/core/paths.ts";
import { readCertificateEnds } from "../node/certificates.ts";
import { kubeletOf } from "../node/first-start.ts";
import { documentReader } from "../node/known-document.ts";
import type { DiskAdding } from "../operations/disk-add/model.ts";
import type { DiskReplacing } from "../operations/disk-replace.ts";
import { addonWatcher } from "./addon-watch.ts";
import { addressWatcher } from "./address-watch.ts";
import { arrayDuty } from "./array-duty.ts";
import { balancerWatcher } from "./balancer-watch.ts";
import { balancerReachWatcher } from "./balancer-reach-watch.ts";
import { certificateWatcher } from "./certificate-watch.ts";
import { type HandoverWatch, handoverWatcher } from "./cni-handover.ts";
import { type ConfigWatch, configWatcher } from "./config-watch.ts";
import { etcdWatcher } from "./etcd-watch.ts";
import { formerWatcher } from "./former-watch.ts";
import { halfMembers } from "./half-members.ts";
import { imageOrderWatcher } from "./image-order-watch.ts";
import { manifestWatcher } from "./manifest-watch.ts";
import { membershipWatcher } from "./membership-watch.ts";
import { mirrorWatcher } from "./mirror-watch.ts";
import { moveWatcher } from "./move-watch.ts";
import { overlayWatcher } from "./overlay-watch.ts";
import { peersWatcher } from "./peers-watch.ts";
import { pruneWatcher } from "./prune-watch.ts";
import { restoreWatcher } from "../restore/workload-watch.ts";
import { standDownWatcher } from "../restore/fence-watch.ts";
import { turnWatcher } from "../upgrade/auto/grant-watch.ts";
import { vipWatcher } from "./vip-watch.ts";
import { tell } from "../node/watch-loop.ts";

type DaemonDependencies = HandoverWatch &
  DiskAdding &
  DiskReplacing & { readonly paths: Paths; readonly config: Pick<ConfigWatch, "read" | "watchPaths" | "keptConfig"> };

/** A periodic check is needed because units, arrays, mounts and links change without any file or operation changing. */
const CONFIG_POLL_MS = 300_000;

export function daemonWatches(daemon: DaemonDependencies) {
  const { host, state, paths, say, mirrored } = daemon;
  const ports = (file: string) => ({ host, state, say, memoryPath: `${paths.runDir}/${file}` });
  const readKnown = documentReader(state);
  const document = () => readKnown()?.document;
  /** Returns undefined until the node is in service, because there is no cluster to watch before that. */
  const inServiceDocument = () => (state.meta.get("in-service-at-ms") === undefined ? undefined : document());
  const node = () => kubeletOf(state, document()?.role);
  const isController = () => (inServiceDocument()?.role ?? "worker") !== "worker";
  const stacks = () =>
    (inServiceDocument()?.manifests ?? [])
      .map(({ name }) => name)
      .filter((name) => name !== state.handover.done()?.stack);
  const mayHavePeers = (): boolean => {
    const known = inServiceDocument();
    return known !== undefined && mayBeSeveral(known);
  };

  const config = configWatcher({
    ...ports("config-state.json"),
    ...daemon.config,
    paths,
    document,
    pollMs: CONFIG_POLL_MS,
  });
  const arrays = arrayDuty({ ...daemon, ...ports("arrays.json") });
  const balancerReach = balancerReachWatcher({ ...ports("balancer-reach.json"), node });
  const ownMachineWatches = {
    overlays: overlayWatcher({ ...ports("overlays.json"), overlays: () => document()?.wireguard ?? [] }),
    vip: vipWatcher({ ...ports("vip.json"), document: inServiceDocument }),
    addresses: addressWatcher({
      ...ports("addresses.json"),
      recorded: () => state.baseline.get()?.addresses ?? {},
      isChanging: () => state.operations.running()?.kind === "apply",
    }),
    move: moveWatcher({ host, state, say }),
    certificates: certificateWatcher({ host, state, say, read: () => readCertificateEnds(host, paths, state) }),
    handover: handoverWatcher(daemon),
    imageOrder: imageOrderWatcher({ host, say }),
    membership: membershipWatcher({ ...ports("membership.json"), node }),
    addons: addonWatcher({ ...ports("addons.json"), isController }),
    halfMembers: halfMembers({ ...ports("half-members.json"), isAsked: mayHavePeers }),
    etcd: etcdWatcher({ ...ports("etcd.json"), hasEtcd: mayHavePeers }),
    former: formerWatcher({ ...ports("former.json"), paths }),
    peers: peersWatcher({ host, paths, say, document: inServiceDocument }),
    standDown: standDownWatcher({ host, paths, state, say, document: inServiceDocument }),
    turns: turnWatcher({ host, say, mayHaveWorkers: () => isController() && inServiceDocument()?.role !== "single" }),
    balancer: balancerWatcher({ ...ports("balancer.json"), node }),
    balancerReach,
    restore: restoreWatcher({ host, state, say, node, isBalancerDown: balancerReach.isDown }),
    manifests: manifestWatcher({ ...ports("manifests.json"), stateDir: paths.stateDir, stacks }),
  };

  return {
    ...ownMachineWatches,
    arrays,
    troubles: () => Object.values(ownMachineWatches).flatMap((each) => ("troubles" in each ? each.troubles() : [])),
    /** Wakes the watches that an operation may have affected. Call it when an operation ends. */
    wake: (): void =>
      [config, ownMachineWatches.addons, ownMachineWatches.etcd, ownMachineWatches.restore].forEach((each) =>
        each.wake(),
      ),
    /** Runs the watches that apply to this machine until the signal aborts. */
    async watch(
      where: Readonly<Record<"hasState" | "isNode" | "isOwnBoard", boolean>>,
      signal: AbortSignal,
    ): Promise<void> {
      if (mirrored !== undefined) startMirrorWatch(daemon, mirrored, signal);
      if (!where.hasState) return;
      // On a machine that is not a Corium node, arrays and overlays belong to someone else. A clone must not run the
      // cluster watches, because it would act under the original's identity.
      const onNode = where.isNode ? [arrays, ...(where.isOwnBoard ? Object.values(ownMachineWatches) : [])] : [];
      await Promise.all([...onNode, config, pruneWatcher(daemon)].map((each) => each.watch(signal)));
    },
  };
}

function startMirrorWatch(daemon: DaemonDependencies, installation: string, signal: AbortSignal): void {
  void mirrorWatcher({
    say: daemon.say,
    host: daemon.host,
    installation,
    tell: (severity, message) => (signal.aborted ? undefined : tell(daemon, { kind: "mirror", severity, message })),
    isReplaced: () => daemon.state.replacements.open()?.array === SYSTEM_ARRAY,
  }).watch(signal);
}

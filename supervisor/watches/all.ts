/** The table of the daemon's watches: what each one is given, the file it remembers in, and where it runs. */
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

type Daemon = HandoverWatch &
  DiskAdding &
  DiskReplacing & { readonly paths: Paths; readonly config: Pick<ConfigWatch, "read" | "watchPaths" | "keptConfig"> };

/** Beside what files and operations tell: units, arrays, mounts and links have no file that changes with them. */
const CONFIG_POLL_MS = 300_000;

export function daemonWatches(daemon: Daemon) {
  const { host, state, paths, say, mirrored } = daemon;
  const ports = (file: string) => ({ host, state, say, memoryPath: `${paths.runDir}/${file}` });
  const readKnown = documentReader(state);
  const document = () => readKnown()?.document;
  /** Undefined until the node is in service: before that its cluster has nothing to tell of it. */
  const serving = () => (state.meta.get("in-service-at-ms") === undefined ? undefined : document());
  const node = () => kubeletOf(state, document()?.role);
  const isController = () => (serving()?.role ?? "worker") !== "worker";
  const stacks = () =>
    (serving()?.manifests ?? []).map(({ name }) => name).filter((name) => name !== state.handover.done()?.stack);
  const mayHavePeers = (): boolean => {
    const known = serving();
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
  const onOwnBoard = {
    overlays: overlayWatcher({ ...ports("overlays.json"), overlays: () => document()?.wireguard ?? [] }),
    vip: vipWatcher({ ...ports("vip.json"), document: serving }),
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
    peers: peersWatcher({ host, paths, say, document: serving }),
    standDown: standDownWatcher({ host, paths, state, say, document: serving }),
    turns: turnWatcher({ host, say, mayHaveWorkers: () => isController() && serving()?.role !== "single" }),
    balancer: balancerWatcher({ ...ports("balancer.json"), node }),
    balancerReach,
    restore: restoreWatcher({ host, state, say, node, isBalancerDown: balancerReach.isDown }),
    manifests: manifestWatcher({ ...ports("manifests.json"), stateDir: paths.stateDir, stacks }),
  };

  return {
    ...onOwnBoard,
    arrays,
    troubles: () => Object.values(onOwnBoard).flatMap((each) => ("troubles" in each ? each.troubles() : [])),
    /** An operation is over: something may have changed. */
    wake: (): void => [config, onOwnBoard.addons, onOwnBoard.etcd, onOwnBoard.restore].forEach((each) => each.wake()),
    /** Runs those that belong here, until the signal. */
    async watch(
      where: Readonly<Record<"hasState" | "isNode" | "isOwnBoard", boolean>>,
      signal: AbortSignal,
    ): Promise<void> {
      if (mirrored !== undefined) keepMirror(daemon, mirrored, signal);
      if (!where.hasState) return;
      // Elsewhere than on a node arrays and overlays are somebody else's. A clone would speak in the name of its original.
      const onNode = where.isNode ? [arrays, ...(where.isOwnBoard ? Object.values(onOwnBoard) : [])] : [];
      await Promise.all([...onNode, config, pruneWatcher(daemon)].map((each) => each.watch(signal)));
    },
  };
}

function keepMirror(daemon: Daemon, installation: string, signal: AbortSignal): void {
  void mirrorWatcher({
    say: daemon.say,
    host: daemon.host,
    installation,
    tell: (severity, message) => (signal.aborted ? undefined : tell(daemon, { kind: "mirror", severity, message })),
    isReplaced: () => daemon.state.replacements.open()?.array === SYSTEM_ARRAY,
  }).watch(signal);
}

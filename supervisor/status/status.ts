/** What the node says of itself. Collected when asked; each part on its own, so that one that hangs hides no other. */
import type { HealthAnswer, NodeAnswer } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { last } from "../../lib/core/last.ts";
import type { BootFacts, Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Document } from "../../config/document.ts";
import type { Baseline, Operation } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import type { OtherBoard } from "../node/board-hold.ts";
import type { BootstrapControl } from "../node/bootstrap-control.ts";
import type { BootstrapStatus } from "../node/bootstrap-status.ts";
import { certificateOf, readCertificateEnds, tellEnds } from "../node/certificates.ts";
import { readAutomatic } from "./automatic-status.ts";
import { awaitedReader } from "./awaited-document.ts";
import { readClusterDigest } from "./cluster-digest.ts";
import { type ConfigFacts, type ConfigStatus, configReader } from "./config-status.ts";
import { standingReader } from "../backup/standing.ts";
import { failingDisks } from "../disk-health/report.ts";
import { goneAddresses } from "../../provision/machine/addresses.ts";
import { clockTrouble, failedIn, judgeHealth, verdictOf } from "./health.ts";
import type { Trouble } from "../node/trouble.ts";
import { handoverOf } from "./handover-status.ts";
import type { KnownDocument } from "../node/known-document.ts";
import { documentReader } from "../node/known-document.ts";
import { type Lost, tellLost } from "./membership-status.ts";
import type { NodeReadiness } from "../node/first-start.ts";
import { readKubernetes } from "./kubernetes-status.ts";
import { k0sVersionReader, readMachine } from "../node/machine.ts";
import type { UpgradeService } from "../upgrade/model.ts";
import { part } from "./part.ts";
import { sharedLook } from "./shared-look.ts";
import { usageReader } from "./usage.ts";
import { isErasing } from "../node/reset-files.ts";
import { fullDisk } from "../node/state-disk.ts";

type Volumes = NonNullable<NodeAnswer["storage"]["volumes"]>;

/** The domains' own reports; filled by the composition root, which knows them all. */
export interface Collectors {
  arrays(document: Document | undefined): Promise<NodeAnswer["storage"]["arrays"]>;
  mounts(document: Document | undefined): Promise<NodeAnswer["storage"]["mounts"]>;
  volumes(document: Document | undefined): Promise<Volumes>;
  care(): Promise<NodeAnswer["storage"]["care"]>;
  overlay(document: Document | undefined): Promise<NodeAnswer["overlay"]>;
  ha(document: Document | undefined): Promise<NodeAnswer["ha"]>;
  /** Addresses (without prefix) that the machine has now; undefined where that can't be read. */
  addresses(): Promise<readonly string[] | undefined>;
  /** What Kubernetes says of its Node; absent where there is no kubelet that has joined. */
  readiness(document: Document | undefined): Promise<NodeReadiness | undefined>;
  /** Absent while the machine still boots. */
  hardware(): Promise<NodeAnswer["machine"]>;
}

export interface StatusInput {
  readonly host: Host;
  readonly paths: Paths;
  readonly state: State;
  readonly stateProblem?: AppError;
  readonly boot?: BootFacts;
  readonly otherBoard?: OtherBoard | undefined;
  readonly version: string;
  readonly bootstrap: BootstrapControl;
  readonly collectors: Collectors;
  readonly upgrades?: Pick<UpgradeService, "status"> | undefined;
  /** That the cluster does not know this node any more, as it was watched. */
  readonly lost?: () => Lost;
  /** How it stands with the cluster's add-ons, as it was watched. */
  readonly addons?: () => NodeAnswer["addons"];
  /** The members of etcd, as they were watched. */
  readonly etcd?: () => NodeAnswer["etcd"];
  /** What else is wrong in the cluster, as it was watched. */
  readonly troubles?: () => readonly Trouble[];
}

export interface Status {
  /** `isJudged`: with the verdict over all checks, for which the machine is looked at. */
  health(isJudged?: boolean): Promise<HealthAnswer>;
  /** Not older than that; default: as it is now. */
  node(maxAgeMs?: number): Promise<NodeAnswer>;
  /** A second old at most, and younger than all that is recorded or was told by `outdate`. */
  readonly recent: () => Promise<NodeAnswer>;
  readonly outdate: () => void;
  config(): Promise<ConfigStatus>;
}

type Phase = NodeAnswer["phase"];

export function createStatus(input: StatusInput): Status {
  const { host, paths, state, collectors } = input;
  const readKnown = documentReader(state);
  const readAwaited = awaitedReader(host, paths.stateDir, state);
  const readBackups = standingReader(input);
  const readUsage = usageReader(host, paths);
  const readK0sVersion = k0sVersionReader(host);
  const isInService = (): boolean =>
    state.baseline.get() !== undefined && state.meta.get("in-service-at-ms") !== undefined;
  const problems = (): readonly string[] => [
    ...(input.stateProblem === undefined ? [] : [input.stateProblem.message]),
    ...(input.boot?.problems ?? []),
    // A newer release's document, or a damaged one: k0s runs on, but nothing can be compared with it any more.
    ...(state.baseline.get() !== undefined && readKnown() === undefined
      ? ["the recorded document can't be read by this release; what runs is left as it is"]
      : []),
  ];
  /** k0s is held back then, and nobody would know why. */
  const halfReset = async (): Promise<readonly string[]> => {
    const erasing = await isErasing(host, paths);
    const isUnderWay = state.operations.running()?.kind === "reset";
    if (!erasing.ok || !erasing.value || isUnderWay) return [];
    return ["a reset has begun to erase this node and is not over: `cctl reset` it again, or restart it"];
  };
  const phaseOf = (bootstrap: BootstrapStatus["state"]): Phase => {
    if (problems().length > 0 || input.otherBoard !== undefined) return "degraded";
    if (isInService()) return "in-service";
    if (bootstrap === "running") return "provisioning";
    if (state.claim.get() === undefined) return "maintenance";
    return input.boot?.mode === "live" ? "live" : "provisioning";
  };
  const readConfig = configReader(input);
  const configStatus = async (facts: Omit<ConfigFacts, "k0sVersion">): Promise<ConfigStatus> => {
    const open = state.operations.running();
    if (open?.phase === "awaiting-confirmation") return awaitingStatus(open);
    // k0s is a large program to start: not before there is anything to compare with.
    const k0sVersion = state.baseline.get() === undefined ? undefined : await part(readK0sVersion(), undefined);
    return readConfig({ ...facts, k0sVersion });
  };

  const collect = async (): Promise<NodeAnswer> => {
    const known = readKnown();
    const document = known?.document;
    const machine = await readMachine(host);
    const unread: string[] = [];
    const listed = async <T>(name: string, work: Promise<readonly T[]>): Promise<readonly T[]> => {
      const found = await part<readonly T[] | undefined>(work, undefined);
      if (found === undefined) unread.push(name);
      return found ?? [];
    };
    const overlays = readAwaited().then((awaited) => collectors.overlay(awaited ?? document));
    const using = part(readUsage(), undefined);
    const caring = part(collectors.care(), null);
    const backingUp = part(readBackups(document), null);
    const [digest, bootstrap, kubernetes, arrays, mounts, volumes, overlay, ha, addresses, hardware, ends] =
      await Promise.all([
        readClusterDigest(
          host,
          state.baseline.get() === undefined ? undefined : document,
          state.handover.done()?.stack,
        ),
        isInService() ? ("done" as const) : input.bootstrap.state(),
        readKubernetes(input, document, readK0sVersion).catch(() => undefined),
        listed("arrays", collectors.arrays(document)),
        listed("mounts", collectors.mounts(document)),
        listed("volumes", collectors.volumes(document)),
        listed("overlay", overlays),
        part(collectors.ha(document), undefined),
        part(collectors.addresses(), undefined),
        part(collectors.hardware(), undefined),
        part(readCertificateEnds(host, paths, state), []),
      ]);
    const care = await caring;
    if (care === null) unread.push("disk health");
    const backup = await backingUp;
    if (backup === null) unread.push("backup");
    const config = await configStatus({ hostname: machine.hostname, arrays, mounts, links: overlay, addresses });
    const nowMs = host.clock.nowMs();
    const phase = phaseOf(bootstrap);
    const addons = input.addons?.() ?? [];
    // An overlay that is down says so itself: no router gives its address back.
    const ofOverlays = overlay.flatMap((each) => each.addresses.map((cidr) => cidr.split("/")[0] ?? ""));
    const etcd = input.etcd?.();
    const checks = judgeHealth({
      problems: [...problems(), ...(await halfReset()), ...(await fullDisk(host, paths))],
      otherBoard: input.otherBoard,
      isInService: isInService(),
      bootstrap,
      kubernetes,
      unread,
      arrays,
      mounts,
      volumes,
      overlay,
      ha,
      addons,
      lost: tellLost(input.lost?.() ?? {}),
      troubles: [
        ...(input.troubles?.() ?? []),
        ...failingDisks(care?.disks ?? []),
        ...(backup?.problem === undefined ? [] : [{ name: "backup", message: backup.problem }]),
        ...clockTrouble(nowMs, state.meta.timeFloorMs()),
      ],
      ended: tellEnds(
        ends.filter((end) => end.kind !== "api" && end.notAfterMs <= nowMs),
        nowMs,
      ),
      gone:
        addresses === undefined
          ? []
          : goneAddresses(state.baseline.get()?.addresses ?? {}, [...addresses, ...ofOverlays]),
    });
    const claim = state.claim.get();
    const operation = state.operations.running();
    const upgrade = await input.upgrades?.status();
    const automatic = await readAutomatic(input, document, upgrade?.ok === true ? upgrade.value : undefined);
    const handover = handoverOf(state, document);
    const usage = await using;
    return {
      hostname: machine.hostname,
      machineID: machine.machineId,
      bootstrapped: isInService(),
      phase,
      ...identityOf(known, state.baseline.get()),
      os: { name: machine.osName, kernel: machine.kernel, booted: bootedOf(input) },
      ...(upgrade?.ok === true && { upgrade: upgrade.value }),
      ...(automatic && { automatic }),
      ...(hardware === undefined ? {} : { machine: hardware }),
      ...(usage && { usage }),
      ...(kubernetes === undefined ? {} : { kubernetes }),
      ...(etcd && { etcd }),
      health: { verdict: verdictOf(checks), uptimeSeconds: machine.uptimeSeconds, checks },
      management: {
        ...(claim === undefined ? {} : { claimedBy: claim.fingerprint }),
        ...(claim?.by === "insecure" ? { unauthenticated: true } : {}),
      },
      storage: { arrays, mounts, ...(volumes.length === 0 ? {} : { volumes }), ...(care && { care }) },
      overlay,
      ...(ha === undefined ? {} : { ha }),
      ...(handover === undefined ? {} : { handover }),
      ...(addons.length === 0 ? {} : { addons }),
      ...(backup && { backup }),
      config: {
        state: config.state,
        reasons: config.reasons.map(inWords),
        ...(config.state === "unconfigured" && document?.role !== undefined && { givenRole: document.role }),
        ...(digest === undefined ? {} : { clusterDigest: digest }),
      },
      certificates: ends.map((end) => certificateOf(end, nowMs)),
      ...(operation === undefined ? {} : { operation: shortOf(operation) }),
    };
  };
  /** A look during which a first boot or an apply was recorded is half of each node: it is taken once more. */
  const collectWhole = async (): Promise<NodeAnswer> => {
    const recorded = (): string => `${isInService()} ${state.baseline.get()?.document.sha256 ?? ""}`;
    const before = recorded();
    const answer = await collect();
    return recorded() === before ? answer : collectWhole();
  };
  const looks = sharedLook(collectWhole, host.clock, () => state.revision());
  const node = (maxAgeMs = 0): Promise<NodeAnswer> => (maxAgeMs > 0 ? looks.within(maxAgeMs) : looks.now());
  const recordedHealth = last<{ readonly role: Document["role"]; readonly phase: Phase | undefined }>();

  return {
    async health(isJudged = false) {
      const { role, phase: recorded } = recordedHealth(state.revision(), () => ({
        role: readKnown()?.document.role,
        phase: isInService() ? phaseOf("done") : undefined,
      }));
      // In service nothing is asked of other programs unless somebody wants it: health answers under any load.
      const phase = recorded ?? phaseOf(await input.bootstrap.state());
      const judged = isJudged ? (await node()).health : undefined;
      const isDegraded = phase === "degraded" || (judged !== undefined && judged.verdict !== "healthy");
      return {
        status: isDegraded ? "degraded" : phase === "maintenance" ? "maintenance" : "ok",
        ...(role === undefined ? {} : { role }),
        version: input.version,
        ...(judged === undefined ? {} : { verdict: judged.verdict, problems: failedIn(judged.checks) }),
      };
    },
    async config() {
      const document = readKnown()?.document;
      const [{ hostname }, arrays, mounts, links, addresses] = await Promise.all([
        readMachine(host),
        part(collectors.arrays(document), []),
        part(collectors.mounts(document), []),
        part(collectors.overlay(document), []),
        part(collectors.addresses(), undefined),
      ]);
      return configStatus({ hostname, arrays, mounts, links, addresses });
    },
    node,
    recent: looks.recent,
    outdate: looks.outdate,
  };
}

const inWords = ({ message, class: effect }: ConfigStatus["reasons"][number]): string =>
  effect === undefined ? message : `${message} (${effect})`;

/** Its files are neither as recorded nor anybody's doing but the operation's. */
function awaitingStatus({ id, message }: Operation): ConfigStatus {
  const what = message === undefined ? "" : `: ${message}`;
  return { state: "pending", reasons: [{ code: "awaiting-confirmation", message: `operation ${id} waits${what}` }] };
}

function identityOf(known: KnownDocument | undefined, baseline: Baseline | undefined): Partial<NodeAnswer> {
  // A document that is not carried out yet says what the node shall be, not what it is.
  if (known === undefined || baseline === undefined) return {};
  const { role, cluster } = known.document;
  return {
    ...(role === undefined ? {} : { role }),
    cluster: cluster.name,
    ...(cluster.endpoint === undefined ? {} : { endpoint: cluster.endpoint }),
  };
}

function bootedOf({ boot, version }: StatusInput): NodeAnswer["os"]["booted"] {
  return {
    ...(boot?.slot === undefined ? {} : { slot: boot.slot }),
    version,
    ...(boot?.rootHash === undefined ? {} : { digest: boot.rootHash }),
  };
}

function shortOf(operation: Operation): NonNullable<NodeAnswer["operation"]> {
  const step = operation.steps.find(({ state }) => state === "running");
  return {
    id: operation.id,
    kind: operation.kind,
    ...(step === undefined ? {} : { step: step.title }),
    ...(operation.message === undefined ? {} : { message: operation.message }),
  };
}

/** Formats the node's status as Prometheus metrics (text format 0.0.4). Unknown values are omitted. */
import type { AutomaticAnswer } from "../../api/auto-upgrade.ts";
import type { BackupStanding } from "../../api/backup.ts";
import type { CareAnswer } from "../../api/disk-health.ts";
import type { EtcdAnswer } from "../../api/etcd.ts";
import type { UsageAnswer } from "../../api/usage.ts";
import type { NodeAnswer } from "../../api/wire.ts";

export const METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

type Labels = Readonly<Record<string, string>>;
type Sample = readonly [labels: Labels, value: number];

/** Formats one metric family. A family without samples is omitted. */
function family(
  name: string,
  help: string,
  samples: readonly Sample[],
  type: "gauge" | "counter" = "gauge",
): readonly string[] {
  if (samples.length === 0) return [];
  return [
    `# HELP ${name} ${help}`,
    `# TYPE ${name} ${type}`,
    ...samples.map(([labels, value]) => `${name}${formatLabels(labels)} ${value}`),
  ];
}

function formatLabels(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escape(value)}"`);
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}

const escape = (text: string): string => text.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");

const bit = (value: boolean): number => (value ? 1 : 0);

export function formatPrometheusMetrics(node: NodeAnswer): string {
  const { arrays, mounts, volumes = [] } = node.storage;
  const peers = node.overlay.flatMap(({ name, peers: overlayPeers }) =>
    overlayPeers.map((peer) => ({ name, ...peer })),
  );
  const { os, health, config, kubernetes } = node;
  const systemFilesystems = (node.usage?.filesystems ?? []).filter(({ path }) =>
    mounts.every((mount) => mount.path !== path),
  );
  const filesystems = [...systemFilesystems, ...mounts];
  const lines = [
    ...family("corium_build_info", "1, with what runs as labels.", [
      [{ version: os.booted.version, slot: os.booted.slot ?? "", kernel: os.kernel }, 1],
    ]),
    ...family("corium_uptime_seconds", "Since the machine was started.", [[{}, health.uptimeSeconds]]),
    ...family("corium_healthy", "1 when every check passes.", [[{}, bit(health.verdict === "healthy")]]),
    ...family(
      "corium_check_ok",
      "1 for a check that passes.",
      health.checks.map(({ name, ok }) => [{ check: name }, bit(ok)]),
    ),
    ...family("corium_config_state", "1, with the state of the configuration as label.", [
      [{ state: config.state }, 1],
    ]),
    ...family(
      "corium_handover",
      "1 when GitOps has the CNI, with the reason as label.",
      node.handover === undefined ? [] : [[{ reason: node.handover.reason }, bit(node.handover.status === "True")]],
    ),
    ...family(
      "corium_addon_state",
      "1, with how it stands with the add-on as label.",
      (node.addons ?? []).map(({ name, state, version = "" }) => [{ addon: name, state, version }, 1]),
    ),
    ...family(
      "corium_operation_running",
      "1 while an operation runs.",
      node.operation === undefined ? [] : [[{ kind: node.operation.kind }, 1]],
    ),
    ...usageFamilies(node.usage ?? {}),
    ...(node.automatic === undefined ? [] : autoUpgradeFamilies(node.automatic)),
    ...family(
      "corium_kubernetes_active",
      "1 while the service of k0s runs.",
      kubernetes === undefined
        ? []
        : [[{ service: kubernetes.service, version: kubernetes.version }, bit(kubernetes.active)]],
    ),
    ...family(
      "corium_kubernetes_node_ready",
      "1 while the Node is Ready and its kubelet reports in this boot; 0 also when that can't be confirmed.",
      hasKubelet(node) ? [[{}, bit(kubernetes?.nodeReady === true)]] : [],
    ),
    ...(node.etcd === undefined ? [] : etcdFamilies(node.etcd)),
    ...family(
      "corium_array_state",
      "1, with the state of the array as label.",
      arrays.map(({ name, level, state }) => [{ array: name, level, state }, 1]),
    ),
    ...family(
      "corium_array_members_active",
      "Members that have all of the array's content.",
      arrays.map(({ name, active }) => [{ array: name }, active]),
    ),
    ...family(
      "corium_array_members_expected",
      "Members that the array has when it is whole.",
      arrays.map(({ name, expected }) => [{ array: name }, expected]),
    ),
    ...family(
      "corium_array_progress_ratio",
      "How much of a rebuild or check is done.",
      arrays.flatMap(({ name, progressPercent }): Sample[] =>
        progressPercent === undefined ? [] : [[{ array: name }, progressPercent / 100]],
      ),
    ),
    ...(node.backup === undefined ? [] : backupFamilies(node.backup)),
    ...(node.storage.care === undefined ? [] : diskHealthFamilies(node.storage.care)),
    ...family(
      "corium_volume_open",
      "1 for an encrypted volume that is open.",
      volumes.map(({ name, state }) => [{ volume: name }, bit(state === "open")]),
    ),
    ...family(
      "corium_mounted",
      "1 for a mount of the document that is there.",
      mounts.map(({ path, mounted }) => [{ mount: path }, bit(mounted)]),
    ),
    ...family(
      "corium_mount_size_bytes",
      "Of the filesystem.",
      filesystems.flatMap(({ path, sizeBytes }): Sample[] =>
        sizeBytes === undefined ? [] : [[{ mount: path }, sizeBytes]],
      ),
    ),
    ...family(
      "corium_mount_available_bytes",
      "What is free for use.",
      filesystems.flatMap(({ path, availableBytes }): Sample[] =>
        availableBytes === undefined ? [] : [[{ mount: path }, availableBytes]],
      ),
    ),
    ...family(
      "corium_certificate_not_after_timestamp_seconds",
      "When a certificate ends, as a Unix time.",
      (node.certificates ?? []).map(({ name, notAfter }) => [{ certificate: name }, Date.parse(notAfter) / 1000]),
    ),
    ...family(
      "corium_vip_held",
      "1 while this node has the virtual address.",
      node.ha?.holder === undefined ? [] : [[{ address: node.ha.vip }, bit(node.ha.holder)]],
    ),
    ...family(
      "corium_vip_holders",
      "Machines that have the virtual address, as this node sees them; it should be 1.",
      node.ha?.holder === undefined || node.ha.others === undefined
        ? []
        : [[{ address: node.ha.vip }, node.ha.others.length + bit(node.ha.holder)]],
    ),
    ...family(
      "corium_overlay_up",
      "1 for an overlay whose interface is up.",
      node.overlay.map(({ name, up }) => [{ overlay: name }, bit(up)]),
    ),
    ...family(
      "corium_overlay_handshake_timestamp_seconds",
      "When a peer was last heard, as a Unix time.",
      peers.flatMap(({ name, publicKey, lastHandshake }): Sample[] => {
        const atMs = lastHandshake === undefined ? Number.NaN : Date.parse(lastHandshake);
        return Number.isNaN(atMs) ? [] : [[{ overlay: name, peer: publicKey }, atMs / 1000]];
      }),
    ),
    ...family(
      "corium_overlay_peer_state",
      "1, with how it stands with the peer as label.",
      peers.flatMap(({ name, publicKey, state }): Sample[] =>
        state === undefined ? [] : [[{ overlay: name, peer: publicKey, state }, 1]],
      ),
    ),
    ...family(
      "corium_overlay_received_bytes_total",
      "From the peer, since the interface is there.",
      peers.flatMap(({ name, publicKey, receivedBytes }): Sample[] =>
        receivedBytes === undefined ? [] : [[{ overlay: name, peer: publicKey }, receivedBytes]],
      ),
      "counter",
    ),
    ...family(
      "corium_overlay_sent_bytes_total",
      "To the peer, since the interface is there.",
      peers.flatMap(({ name, publicKey, sentBytes }): Sample[] =>
        sentBytes === undefined ? [] : [[{ overlay: name, peer: publicKey }, sentBytes]],
      ),
      "counter",
    ),
  ];
  return `${lines.join("\n")}\n`;
}

/** Makes families with one sample for each item whose value is known. */
const familiesOver =
  <T>(items: readonly T[], labels: (item: T) => Labels) =>
  (name: string, help: string, valueOf: (item: T) => number | undefined): readonly string[] =>
    family(
      name,
      help,
      items.flatMap((item): Sample[] => {
        const value = valueOf(item);
        return value === undefined ? [] : [[labels(item), value]];
      }),
      name.endsWith("_total") ? "counter" : "gauge",
    );

const unixTime = (time: string | undefined): number | undefined =>
  time === undefined ? undefined : Date.parse(time) / 1000;

function usageFamilies({ processor, memory, disks = [], temperatures = [] }: UsageAnswer): readonly string[] {
  const one = familiesOver([{}], () => ({}));
  const load = familiesOver(
    [1, 5, 15].map((minutes, at) => ({ minutes, at })),
    ({ minutes }) => ({ minutes: `${minutes}` }),
  );
  const disk = familiesOver(disks, ({ device }) => ({ device }));
  const chip = familiesOver(temperatures, ({ sensor }) => ({ sensor }));
  return [
    ...one("corium_processors", "Threads of all cores.", () => processor?.count),
    ...one("corium_processor_busy_seconds_total", "Summed over all threads.", () => processor?.busySeconds),
    ...load("corium_load", "Tasks that ran or waited to, on average.", ({ at }) => processor?.load?.[at]),
    ...one("corium_memory_size_bytes", "What the kernel manages.", () => memory?.totalBytes),
    ...one("corium_memory_available_bytes", "Free, or cache that would be given up.", () => memory?.availableBytes),
    ...disk("corium_disk_read_bytes_total", "Since the machine was started.", ({ readBytes }) => readBytes),
    ...disk("corium_disk_written_bytes_total", "Since the machine was started.", ({ writtenBytes }) => writtenBytes),
    ...chip("corium_temperature_celsius", "The warmest reading of a sensor chip.", ({ celsius }) => celsius),
  ];
}

const hasKubelet = ({ bootstrapped, role }: NodeAnswer): boolean =>
  bootstrapped && role !== undefined && role !== "controller";

function etcdFamilies({ members, quorumMargin }: EtcdAnswer): readonly string[] {
  return [
    ...family(
      "corium_etcd_member_up",
      "1 for a voting member of etcd that responds to this controller.",
      members.map(({ name, up }) => [{ member: name }, bit(up)]),
    ),
    ...family("corium_etcd_quorum_margin", "How many more members may fail; negative when the quorum is lost.", [
      [{}, quorumMargin],
    ]),
  ];
}

function autoUpgradeFamilies(automatic: AutomaticAnswer): readonly string[] {
  const { available, withheld, postponed } = automatic;
  const one = familiesOver([automatic], () => ({}));
  return [
    ...one("corium_upgrade_index_timestamp_seconds", "When an index of releases was last accepted.", ({ index }) =>
      unixTime(index?.fetchedAt),
    ),
    ...one("corium_upgrade_index_end_timestamp_seconds", "When that index ends.", ({ index }) =>
      unixTime(index?.expiresAt),
    ),
    ...family(
      "corium_upgrade_available",
      "1, with the release that the node would take as labels.",
      available === undefined ? [] : [[{ version: available.version, k0s_version: available.k0sVersion }, 1]],
    ),
    ...family(
      "corium_upgrade_withheld",
      "1, with the newest release as label, where the node does not take that by itself.",
      withheld === undefined ? [] : [[{ version: withheld.version }, 1]],
    ),
    ...family(
      "corium_upgrade_postponed",
      "1, with why the upgrade timer waits as label.",
      postponed === undefined ? [] : [[{ reason: postponed.reason }, 1]],
    ),
  ];
}

function diskHealthFamilies({ scrubs, trims, disks }: CareAnswer): readonly string[] {
  const scrub = familiesOver(scrubs, ({ array }) => ({ array }));
  const trim = familiesOver(trims, ({ mount }) => ({ mount }));
  const disk = familiesOver(disks, ({ device, serial = "" }) => ({ device, serial }));
  return [
    ...scrub("corium_scrub_timestamp_seconds", "When the last scrub ended.", ({ last }) => unixTime(last?.at)),
    ...scrub("corium_scrub_due_timestamp_seconds", "When a scrub is due.", ({ dueAt }) => unixTime(dueAt)),
    ...scrub("corium_scrub_mismatched_sectors", "Copies or parity differ.", ({ last }) => last?.mismatchedSectors),
    ...scrub("corium_scrub_unreadable_sectors", "Bad blocks of the members.", ({ last }) => last?.unreadableSectors),
    ...scrub("corium_scrub_corrected_sectors", "Rewritten after read errors.", ({ last }) => last?.correctedSectors),
    ...family(
      "corium_trim_state",
      "1, with the outcome of the last trim as label.",
      trims.map(({ mount, state }) => [{ mount, state }, 1]),
    ),
    ...trim("corium_trim_timestamp_seconds", "When a trim last succeeded.", ({ last }) => unixTime(last?.at)),
    ...trim("corium_trim_bytes", "What the last trim discarded.", ({ last }) => last?.trimmedBytes),
    ...family(
      "corium_disk_health",
      "1, with the last SMART verdict as label, or why there is none.",
      disks.map(({ device, serial = "", last, silence = "" }) => [
        { device, serial, health: last?.health ?? silence },
        1,
      ]),
    ),
    ...disk("corium_disk_health_timestamp_seconds", "When SMART was last read.", ({ last }) => unixTime(last?.at)),
    ...disk("corium_disk_temperature_celsius", "The disk's temperature.", ({ last }) => last?.temperatureCelsius),
    ...disk("corium_disk_unreadable_sectors", "Sectors waiting to be replaced.", ({ last }) => last?.unreadableSectors),
    ...disk("corium_disk_reallocated_sectors", "Sectors that were replaced.", ({ last }) => last?.reallocatedSectors),
    ...disk("corium_disk_media_errors", "Errors that the disk could not correct.", ({ last }) => last?.mediaErrors),
    ...disk("corium_disk_wear_ratio", "Rated endurance that is used.", ({ last }) =>
      last?.wearPercent === undefined ? undefined : last.wearPercent / 100,
    ),
  ];
}

function backupFamilies({ good, problem }: BackupStanding): readonly string[] {
  const last = good === undefined ? [] : [good];
  return [
    ...family("corium_backup_ok", "1 unless the schedule's backup failed, is overdue or has no key.", [
      [{}, bit(problem === undefined)],
    ]),
    ...family(
      "corium_backup_timestamp_seconds",
      "When the last good backup was made, as a Unix time.",
      last.map(({ at }) => [{}, Date.parse(at) / 1000]),
    ),
    ...family(
      "corium_backup_size_bytes",
      "The size of the last good backup.",
      last.map(({ sizeBytes }) => [{}, sizeBytes]),
    ),
  ];
}

/** Lists the Prometheus metrics of the node's status. Unknown values are omitted. */
import { listFaults } from "../../api/checks/faults.ts";
import type { BackupStanding } from "../../api/backup.ts";
import type { DatastoreAnswer } from "../../api/datastore.ts";
import type { CareAnswer } from "../../api/disk-health.ts";
import type { EtcdAnswer } from "../../api/etcd.ts";
import type { UsageAnswer } from "../../api/usage.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { bit, familiesOver, family, type Sample, unixTime } from "../../lib/core/prometheus.ts";
import { listSpaceGauges } from "../space/metrics.ts";
import { autoUpgradeFamilies } from "../upgrade/auto/metrics.ts";
import { listVolumeBackupGauges } from "../volume-backup/metrics.ts";

export const METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/** Several faults can share a check's name, and Prometheus rejects a sample whose labels it has already seen. */
function checkFamilies(node: NodeAnswer): readonly string[] {
  const checks = [...Map.groupBy(node.health.checks, ({ name }) => name)];
  const failures = listFaults(node).map(({ name, code = "", kind, summary, fix }) => ({
    check: name,
    code,
    urgent: String(kind.isUrgent === true),
    summary,
    fix,
  }));
  return [
    ...family(
      "corium_check_ok",
      "1 if the health check passes.",
      checks.map(([check, results]) => [{ check }, bit(results.every(({ ok }) => ok))]),
    ),
    ...family(
      "corium_check_failure",
      "Always 1, for each failed health check, labeled with its code, summary and fix.",
      [...new Map(failures.map((labels) => [JSON.stringify(labels), labels])).values()].map((labels) => [labels, 1]),
    ),
  ];
}

export function formatPrometheusMetrics(node: NodeAnswer): string {
  const { arrays, mounts, volumes = [] } = node.storage;
  const peers = node.overlay.flatMap(({ name, peers: overlayPeers }) =>
    overlayPeers.map((peer) => ({ name, ...peer })),
  );
  const { os, health, config, kubernetes } = node;
  const systemFilesystems = (node.storage.space ?? node.usage?.filesystems ?? []).filter(({ path }) =>
    mounts.every((mount) => mount.path !== path),
  );
  const filesystems = [...systemFilesystems, ...mounts];
  const lines = [
    ...family("corium_build_info", "Always 1, labeled with the running version, slot and kernel.", [
      [{ version: os.booted.version, slot: os.booted.slot ?? "", kernel: os.kernel }, 1],
    ]),
    ...familiesOver([os.booted], () => ({}))(
      "corium_build_timestamp_seconds",
      "Unix time of the day on which the running image was built.",
      ({ builtAt }) => unixTime(builtAt),
    ),
    ...family("corium_uptime_seconds", "Seconds since the machine booted.", [[{}, health.uptimeSeconds]]),
    ...family("corium_healthy", "1 if every health check passes.", [[{}, bit(health.verdict === "healthy")]]),
    ...checkFamilies(node),
    ...family("corium_config_state", "Always 1, labeled with the state of the node's configuration.", [
      [{ state: config.state }, 1],
    ]),
    ...family(
      "corium_handover",
      "1 if the CNI has been handed over to GitOps, labeled with the reason.",
      node.handover === undefined ? [] : [[{ reason: node.handover.reason }, bit(node.handover.status === "True")]],
    ),
    ...family(
      "corium_addon_state",
      "Always 1, labeled with the add-on's state and version.",
      (node.addons ?? []).map(({ name, state, version = "" }) => [{ addon: name, state, version }, 1]),
    ),
    ...family(
      "corium_operation_running",
      "1 while an operation is running, labeled with its kind.",
      node.operation === undefined ? [] : [[{ kind: node.operation.kind }, 1]],
    ),
    ...usageFamilies(node.usage ?? {}),
    ...(node.automatic === undefined ? [] : autoUpgradeFamilies(node.automatic)),
    ...family(
      "corium_kubernetes_active",
      "1 if the k0s service is running.",
      kubernetes === undefined
        ? []
        : [[{ service: kubernetes.service, version: kubernetes.version }, bit(kubernetes.active)]],
    ),
    ...family(
      "corium_kubernetes_node_ready",
      "1 if the Node is Ready and its kubelet has reported since this boot; 0 if not, or if unknown.",
      hasKubelet(node) ? [[{}, bit(kubernetes?.nodeReady === true)]] : [],
    ),
    ...(node.etcd === undefined ? [] : etcdFamilies(node.etcd)),
    ...(node.datastore === undefined ? [] : datastoreFamilies(node.datastore)),
    ...family(
      "corium_array_state",
      "Always 1, labeled with the RAID array's state.",
      arrays.map(({ name, level, state }) => [{ array: name, level, state }, 1]),
    ),
    ...family(
      "corium_array_members_active",
      "Number of RAID members that are in sync.",
      arrays.map(({ name, active }) => [{ array: name }, active]),
    ),
    ...family(
      "corium_array_members_expected",
      "Number of members that the RAID array should have.",
      arrays.map(({ name, expected }) => [{ array: name }, expected]),
    ),
    ...family(
      "corium_array_progress_ratio",
      "Progress of the RAID array's rebuild or check, from 0 to 1.",
      arrays.flatMap(({ name, progressPercent }): Sample[] =>
        progressPercent === undefined ? [] : [[{ array: name }, progressPercent / 100]],
      ),
    ),
    ...(node.backup === undefined ? [] : backupFamilies(node.backup)),
    ...listVolumeBackupGauges(node.volumeBackup).flatMap((gauge) => family(...gauge)),
    ...(node.storage.care === undefined ? [] : diskHealthFamilies(node.storage.care)),
    ...family(
      "corium_volume_open",
      "1 if the encrypted volume is unlocked.",
      volumes.map(({ name, state }) => [{ volume: name }, bit(state === "open")]),
    ),
    ...listSpaceGauges(node).flatMap((gauge) => family(...gauge)),
    ...family(
      "corium_mounted",
      "1 if the filesystem that the document declares is mounted.",
      mounts.map(({ path, mounted }) => [{ mount: path }, bit(mounted)]),
    ),
    ...family(
      "corium_mount_size_bytes",
      "Size of the filesystem in bytes.",
      filesystems.flatMap(({ path, sizeBytes }): Sample[] =>
        sizeBytes === undefined ? [] : [[{ mount: path }, sizeBytes]],
      ),
    ),
    ...family(
      "corium_mount_available_bytes",
      "Available space on the filesystem in bytes.",
      filesystems.flatMap(({ path, availableBytes }): Sample[] =>
        availableBytes === undefined ? [] : [[{ mount: path }, availableBytes]],
      ),
    ),
    ...family(
      "corium_certificate_not_after_timestamp_seconds",
      "Unix time at which the certificate expires.",
      node.certificates.map(({ name, notAfter }) => [{ certificate: name }, Date.parse(notAfter) / 1000]),
    ),
    ...family(
      "corium_vip_held",
      "1 if this node holds the virtual IP.",
      node.ha?.holder === undefined ? [] : [[{ address: node.ha.vip }, bit(node.ha.holder)]],
    ),
    ...family(
      "corium_vip_holders",
      "Number of machines that hold the virtual IP, as seen from this node; should be 1.",
      node.ha?.holder === undefined || node.ha.others === undefined
        ? []
        : [[{ address: node.ha.vip }, node.ha.others.length + bit(node.ha.holder)]],
    ),
    ...family(
      "corium_overlay_up",
      "1 if the WireGuard interface is up.",
      node.overlay.map(({ name, up }) => [{ overlay: name }, bit(up)]),
    ),
    ...family(
      "corium_overlay_handshake_timestamp_seconds",
      "Unix time of the last WireGuard handshake with the peer.",
      peers.flatMap(({ name, publicKey, lastHandshake }): Sample[] => {
        const atMs = lastHandshake === undefined ? Number.NaN : Date.parse(lastHandshake);
        return Number.isNaN(atMs) ? [] : [[{ overlay: name, peer: publicKey }, atMs / 1000]];
      }),
    ),
    ...family(
      "corium_overlay_peer_state",
      "Always 1, labeled with the WireGuard peer's state.",
      peers.flatMap(({ name, publicKey, state }): Sample[] =>
        state === undefined ? [] : [[{ overlay: name, peer: publicKey, state }, 1]],
      ),
    ),
    ...family(
      "corium_overlay_received_bytes_total",
      "Bytes received from the WireGuard peer since the interface was created.",
      peers.flatMap(({ name, publicKey, receivedBytes }): Sample[] =>
        receivedBytes === undefined ? [] : [[{ overlay: name, peer: publicKey }, receivedBytes]],
      ),
      "counter",
    ),
    ...family(
      "corium_overlay_sent_bytes_total",
      "Bytes sent to the WireGuard peer since the interface was created.",
      peers.flatMap(({ name, publicKey, sentBytes }): Sample[] =>
        sentBytes === undefined ? [] : [[{ overlay: name, peer: publicKey }, sentBytes]],
      ),
      "counter",
    ),
  ];
  return `${lines.join("\n")}\n`;
}

function usageFamilies({ processor, memory, disks = [], temperatures = [] }: UsageAnswer): readonly string[] {
  const one = familiesOver([{}], () => ({}));
  const load = familiesOver(
    [1, 5, 15].map((minutes, at) => ({ minutes, at })),
    ({ minutes }) => ({ minutes: `${minutes}` }),
  );
  const disk = familiesOver(disks, ({ device }) => ({ device }));
  const chip = familiesOver(temperatures, ({ sensor }) => ({ sensor }));
  return [
    ...one("corium_processors", "Number of logical CPUs.", () => processor?.count),
    ...one(
      "corium_processor_busy_seconds_total",
      "Seconds that the CPUs were busy, summed over all logical CPUs.",
      () => processor?.busySeconds,
    ),
    ...load("corium_load", "Load average over the labeled number of minutes.", ({ at }) => processor?.load?.[at]),
    ...one("corium_memory_size_bytes", "Total usable memory in bytes.", () => memory?.totalBytes),
    ...one(
      "corium_memory_available_bytes",
      "Available memory in bytes, including reclaimable cache.",
      () => memory?.availableBytes,
    ),
    ...disk("corium_disk_read_bytes_total", "Bytes read from the disk since boot.", ({ readBytes }) => readBytes),
    ...disk(
      "corium_disk_written_bytes_total",
      "Bytes written to the disk since boot.",
      ({ writtenBytes }) => writtenBytes,
    ),
    ...chip(
      "corium_temperature_celsius",
      "Highest temperature that the sensor chip reports.",
      ({ celsius }) => celsius,
    ),
  ];
}

const hasKubelet = ({ bootstrapped, role }: NodeAnswer): boolean =>
  bootstrapped && role !== undefined && role !== "controller";

function etcdFamilies({ members, quorumMargin }: EtcdAnswer): readonly string[] {
  return [
    ...family(
      "corium_etcd_member_up",
      "1 if the voting etcd member responds to this controller.",
      members.map(({ name, up }) => [{ member: name }, bit(up)]),
    ),
    ...family("corium_etcd_quorum_margin", "Number of etcd members that can still fail; negative if quorum is lost.", [
      [{}, quorumMargin],
    ]),
  ];
}

function datastoreFamilies({ type, sizeBytes, inUseBytes, quotaBytes, alarms }: DatastoreAnswer): readonly string[] {
  const one = familiesOver([type], () => ({ type }));
  const each = familiesOver(type === "etcd" ? ["NOSPACE", "CORRUPT"] : [], (alarm) => ({ alarm }));
  return [
    ...one("corium_datastore_size_bytes", "Size of the datastore on this node's disk.", () => sizeBytes),
    ...one("corium_datastore_in_use_bytes", "Bytes of etcd's database that hold data.", () => inUseBytes),
    ...one("corium_datastore_quota_bytes", "Size at which etcd refuses writes.", () => quotaBytes),
    ...each("corium_datastore_alarm", "1 if the etcd alarm is active.", (alarm) => bit(alarms.includes(alarm))),
  ];
}

function diskHealthFamilies({ scrubs, trims, disks }: CareAnswer): readonly string[] {
  const scrub = familiesOver(scrubs, ({ array }) => ({ array }));
  const trim = familiesOver(trims, ({ mount }) => ({ mount }));
  const disk = familiesOver(disks, ({ device, serial = "" }) => ({ device, serial }));
  return [
    ...scrub("corium_scrub_timestamp_seconds", "Unix time at which the last RAID scrub finished.", ({ last }) =>
      unixTime(last?.at),
    ),
    ...scrub("corium_scrub_due_timestamp_seconds", "Unix time at which the next RAID scrub is due.", ({ dueAt }) =>
      unixTime(dueAt),
    ),
    ...scrub(
      "corium_scrub_mismatched_sectors",
      "Sectors whose copies or parity differed in the last scrub.",
      ({ last }) => last?.mismatchedSectors,
    ),
    ...scrub(
      "corium_scrub_unreadable_sectors",
      "Sectors in the RAID members' bad block lists, as of the last scrub.",
      ({ last }) => last?.unreadableSectors,
    ),
    ...scrub(
      "corium_scrub_corrected_sectors",
      "Sectors rewritten after read errors over the RAID members' lifetime, as of the last scrub.",
      ({ last }) => last?.correctedSectors,
    ),
    ...family(
      "corium_trim_state",
      "Always 1, labeled with the outcome of the last trim.",
      trims.map(({ mount, state }) => [{ mount, state }, 1]),
    ),
    ...trim("corium_trim_timestamp_seconds", "Unix time of the last successful trim.", ({ last }) =>
      unixTime(last?.at),
    ),
    ...trim("corium_trim_bytes", "Bytes that the last trim discarded.", ({ last }) => last?.trimmedBytes),
    ...family(
      "corium_disk_health",
      "Always 1, labeled with the last SMART result or the reason there is none.",
      disks.map(({ device, serial = "", last, silence = "" }) => [
        { device, serial, health: last?.health ?? silence },
        1,
      ]),
    ),
    ...disk("corium_disk_health_timestamp_seconds", "Unix time at which SMART data was last read.", ({ last }) =>
      unixTime(last?.at),
    ),
    ...disk(
      "corium_disk_temperature_celsius",
      "Temperature that the disk reports.",
      ({ last }) => last?.temperatureCelsius,
    ),
    ...disk(
      "corium_disk_unreadable_sectors",
      "Sectors that the disk cannot read and has yet to reallocate.",
      ({ last }) => last?.unreadableSectors,
    ),
    ...disk(
      "corium_disk_reallocated_sectors",
      "Sectors that the disk has reallocated.",
      ({ last }) => last?.reallocatedSectors,
    ),
    ...disk(
      "corium_disk_media_errors",
      "Media errors that the disk could not correct.",
      ({ last }) => last?.mediaErrors,
    ),
    ...disk("corium_disk_wear_ratio", "Share of the disk's rated endurance that has been used.", ({ last }) =>
      last?.wearPercent === undefined ? undefined : last.wearPercent / 100,
    ),
  ];
}

function backupFamilies({ good, problem }: BackupStanding): readonly string[] {
  const last = good === undefined ? [] : [good];
  return [
    ...family(
      "corium_backup_ok",
      "0 if the scheduled backup failed, is overdue or has no encryption key; otherwise 1.",
      [[{}, bit(problem === undefined)]],
    ),
    ...family(
      "corium_backup_timestamp_seconds",
      "Unix time of the last successful backup.",
      last.map(({ at }) => [{}, Date.parse(at) / 1000]),
    ),
    ...family(
      "corium_backup_size_bytes",
      "Size of the last successful backup in bytes.",
      last.map(({ sizeBytes }) => [{}, sizeBytes]),
    ),
  ];
}

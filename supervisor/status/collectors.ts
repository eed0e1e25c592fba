/** Creates the collectors that report each subsystem's status in the format of `NodeAnswer`. */
import { mountPointsOf } from "../../config/mount-points.ts";
import { readMounts } from "../../disks/read-inventory.ts";
import { joinSystem, systemArrays } from "../../boot/mirror/report.ts";
import type { VipMemory } from "../../k0s/vip/watch.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { globalAddresses, parseLinks } from "../../provision/machine/facts.ts";
import { readArrays } from "../../raid/run-steps.ts";
import { readOverlay } from "../../wireguard/run-steps.ts";
import type { OverlayMemory } from "../../wireguard/watch.ts";
import type { State } from "../../state/open.ts";
import { withAwaitedStart } from "../node/array-stopped.ts";
import { reportCare } from "../disk-health/report.ts";
import type { ReadIdentities } from "../node/disk-identities.ts";
import { readNode } from "../node/first-start.ts";
import type { Collectors } from "./status.ts";
import { readHa } from "./vip-status.ts";
import type { Volumes } from "../node/volumes.ts";
import { knownVolumes } from "../node/volumes.ts";
import { storageInUse } from "../node/storage-in-use.ts";

export function nodeCollectors(
  host: Host,
  state: State,
  {
    hardware,
    volumes,
    identities,
    peers,
    vip,
    boot,
  }: {
    readonly hardware: Collectors["hardware"];
    readonly volumes: Pick<Volumes, "read">;
    readonly identities: ReadIdentities;
    /** Returns what the overlay watch has learned about the peers over time. */
    readonly peers: () => OverlayMemory;
    /** Returns what the virtual IP watch has learned. */
    readonly vip: () => VipMemory;
    readonly boot?: BootFacts;
  },
): Collectors {
  const system = boot?.isMirrored === true ? systemArrays(boot.installation ?? "") : [];
  return {
    async arrays(document) {
      const levels = new Map(document?.raid.map((raid) => [raid.name, raid]));
      const wanted = storageInUse(state)
        .filter(({ kind }) => kind === "raid")
        .map(({ name, uuid, disks }) => {
          const spec = levels.get(name);
          return {
            name,
            uuid,
            disks,
            ...(spec === undefined ? {} : { level: `raid${spec.level}`, memberCount: spec.devices.length }),
          };
        });
      // Reading the disk identities queries every disk, so skip it when there are no arrays.
      if (system.length + wanted.length === 0) return [];
      const disks = await identities();
      const reports = await readArrays(host, [...system, ...wanted], disks);
      const joined = joinSystem(reports.slice(0, system.length));
      const others = reports
        .slice(system.length)
        .map((report, at) => withAwaitedStart({ host, state }, report, wanted[at], disks));
      return [...(joined === undefined ? [] : [joined]), ...(await Promise.all(others))];
    },
    volumes: (document) => volumes.read(knownVolumes(document, state)),
    care: () => reportCare(state, identities),
    mounts: (document) => readMounts(host, document === undefined ? [] : mountPointsOf(document)),
    overlay: (document) => readOverlay(host, document?.wireguard ?? [], peers()),
    ha: (document) => readHa(host, document, vip()),
    async addresses() {
      const result = await host.exec({ argv: ["ip", "-j", "-d", "addr"], timeoutMs: 5_000 });
      const links = parseLinks(result.stdout);
      if (!links.ok || links.value.length === 0) return undefined;
      return links.value.flatMap((link) => globalAddresses(link).map(({ address }) => address));
    },
    hardware,
    readiness: (document) => readNode(host, state, document?.role),
  };
}

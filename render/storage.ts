/** Renders the configuration files for a node's arrays, encrypted volumes and mounts. */
import type { DiskSpec, Document, LuksSpec, RaidSpec } from "../config/document.ts";
import type { OwnedStorage } from "../lib/core/disk.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { cryptsetupUnitName } from "../luks/argv.ts";
import { CRYPTTAB_PATH, renderCrypttab } from "../luks/render.ts";
import { renderArrayConfig } from "../raid/render.ts";
import { planMountStep } from "./mount-plan.ts";

/**
 * Looks up the UUIDs of a node's storage by name. Each lookup returns undefined for storage that this node did not
 * create.
 */
export interface StorageUuidLookup {
  /** Returns an array's UUID in mdadm's notation: four groups of eight hex digits, separated by colons. */
  readonly array: (name: string) => string | undefined;
  /** Returns the header UUID of an encrypted volume. */
  readonly volume: (name: string) => string | undefined;
  /** Returns a filesystem's UUID. The kind is needed because names are unique only within a kind. */
  readonly filesystem: (kind: OwnedStorage["kind"], name: string) => string | undefined;
}

const NO_UUIDS: StorageUuidLookup = { array: () => undefined, volume: () => undefined, filesystem: () => undefined };

export function renderStorageFiles(document: Document, uuids = NO_UUIDS): readonly RenderedFile[] {
  const arrays = document.raid.map((array) =>
    renderArrayConfig({
      name: array.name,
      uuid: uuids.array(array.name) ?? `<uuid:${array.name}>`,
      memberCount: array.devices.length + array.spares.length,
    }),
  );
  const crypttab = renderCrypttab(
    document.luks.map(({ name, unlock }) => ({
      name,
      unlock,
      uuid: uuids.volume(name) ?? `<uuid:luks:${name}>`,
    })),
  );
  const volumes = crypttab === undefined ? [] : [{ path: CRYPTTAB_PATH, mode: 0o644, content: crypttab }];
  const uuidOf = (kind: OwnedStorage["kind"], { name }: { readonly name: string }): string =>
    uuids.filesystem(kind, name) ?? `<uuid:${name}>`;
  const mounts = [
    ...document.disks.flatMap((spec) => renderMount(spec, document, uuidOf("disk", spec))),
    ...document.raid.flatMap((spec) => renderMount(spec, document, uuidOf("raid", spec))),
    ...document.luks.flatMap((spec) =>
      renderMount(spec, document, uuidOf("luks", spec), cryptsetupUnitName(spec.name)),
    ),
  ];
  return [...arrays, ...volumes, ...mounts.flatMap((mount) => mount.files)];
}

function renderMount(
  { name, mountPoint: point, filesystem }: DiskSpec | RaidSpec | LuksSpec,
  { role }: Document,
  uuid: string,
  volumeUnit?: string,
): ReturnType<typeof planMountStep>[] {
  if (point === undefined || filesystem === "none") return [];
  const mountSpec = { id: `mount:${name}`, name, point, uuid, filesystem, role };
  return [planMountStep(volumeUnit === undefined ? mountSpec : { ...mountSpec, volumeUnit })];
}

/**
 * The type of a parsed and validated document with defaults applied, which all other modules read. The fields are
 * defined in schema/.
 */
import type * as z from "zod";
import type { documentSchema, DeepReadonlyDefined } from "./schema/root.ts";

type DocumentWithDefaults = DeepReadonlyDefined<z.output<typeof documentSchema>>;

/**
 * A node's validated configuration. Only the fields whose normalized type is narrower than their input type are
 * redeclared here.
 */
export interface Document extends DocumentWithDefaults {
  readonly storage: Required<DocumentWithDefaults["storage"]>;
  readonly wireguard: readonly WireguardSpec[];
  readonly links?: readonly NetworkLinkSpec[];
  /** Set if the node has volumes and the document's own text turns their backups off, which `backup` does not show. */
  readonly declinesVolumeBackups?: true;
}

export interface NetworkLinkSpec extends Omit<NonNullable<DocumentWithDefaults["links"]>[number], "gateway"> {
  readonly gateway: readonly string[];
}

export interface WireguardSpec extends Omit<DocumentWithDefaults["wireguard"][number], "address"> {
  readonly address: readonly string[];
}

export type WireguardPeer = WireguardSpec["peers"][number];
export type SecretSource = NonNullable<WireguardSpec["privateKeyFrom"]>;
export type Role = NonNullable<Document["role"]>;
export type Taint = Document["node"]["taints"][number];
export type RegistrySpec = NonNullable<Document["registries"]>[number];
export type Addon = Document["addons"][number];
/** A stack with the content of each file, from `resolveManifestStacks`. */
export interface ManifestStack {
  readonly name: string;
  readonly files: readonly { readonly name: string; readonly content: string }[];
}
export type DiskSpec = Document["disks"][number];
export type RaidSpec = Document["raid"][number];
export type LuksSpec = Document["luks"][number];
export type FilesystemType = DiskSpec["filesystem"];
export type RaidLevel = RaidSpec["level"];
/**
 * Identifies a disk by a path under /dev, or by a selector that must match exactly one disk. Sizes keep their unit, as
 * in `500GB`.
 */
export type DeviceRef = DiskSpec["device"];
export type DeviceSelector = Exclude<DeviceRef, string>;

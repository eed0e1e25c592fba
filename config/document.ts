/** The document after parsing, validating and defaulting: what every other room reads. Its fields are in schema/. */
import type * as z from "zod";
import type { documentSchema, Exact } from "./schema/root.ts";

type Filled = Exact<z.output<typeof documentSchema>>;

/** Spelled out are only the fields whose `normal` form is narrower than what may be written. */
export interface Document extends Filled {
  readonly storage: Required<Filled["storage"]>;
  readonly wireguard: readonly WireguardSpec[];
  readonly links?: readonly LinkSpec[];
}

export interface LinkSpec extends Omit<NonNullable<Filled["links"]>[number], "gateway"> {
  readonly gateway: readonly string[];
}

export interface WireguardSpec extends Omit<Filled["wireguard"][number], "address"> {
  readonly address: readonly string[];
}

export type WireguardPeer = WireguardSpec["peers"][number];
export type SecretSource = NonNullable<WireguardSpec["privateKeyFrom"]>;
export type Role = NonNullable<Document["role"]>;
export type Taint = Document["node"]["taints"][number];
export type Registry = NonNullable<Document["registries"]>[number];
export type Addon = Document["addons"][number];
export type ManifestStack = Document["manifests"][number];
export type DiskSpec = Document["disks"][number];
export type RaidSpec = Document["raid"][number];
export type LuksSpec = Document["luks"][number];
export type Filesystem = DiskSpec["filesystem"];
export type RaidLevel = RaidSpec["level"];
/** A path under /dev (a string), or what must match exactly one disk. Sizes keep their unit: `500GB`. */
export type DeviceRef = DiskSpec["device"];
export type DeviceSelector = Exclude<DeviceRef, string>;

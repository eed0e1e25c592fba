/** Defines the sources from which the node's status is collected. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { BootFacts, NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { SystemEncryptionService } from "../encryption/service.ts";
import type { BootstrapControl } from "../node/lifecycle/bootstrap-control.ts";
import type { HealthSource } from "../node/watch/check-watch.ts";
import type { NodeReadiness } from "../node/lifecycle/first-start.ts";
import type { DiskMoveBetweenMachines } from "../node/lifecycle/machine-change-hold.ts";
import type { NetworkOutageReader } from "../node/network-outage.ts";
import type { SpaceService } from "../space/service.ts";
import type { UpgradeService } from "../upgrade/model.ts";

type Volumes = NonNullable<NodeAnswer["storage"]["volumes"]>;

/**
 * Reads the status of each subsystem. The composition root provides the implementations, because only it knows all
 * subsystems.
 */
export interface StatusCollectors {
  arrays(document: Document | undefined): Promise<NodeAnswer["storage"]["arrays"]>;
  mounts(document: Document | undefined): Promise<NodeAnswer["storage"]["mounts"]>;
  volumes(document: Document | undefined): Promise<Volumes>;
  care(): Promise<NodeAnswer["storage"]["care"]>;
  overlay(document: Document | undefined): Promise<NodeAnswer["overlay"]>;
  firewall(document: Document | undefined): Promise<NodeAnswer["firewall"]>;
  ha(document: Document | undefined): Promise<NodeAnswer["ha"]>;
  /** Returns the machine's current addresses without prefix length, or undefined if they cannot be read. */
  addresses(): Promise<readonly string[] | undefined>;
  readonly outage?: NetworkOutageReader;
  /** Returns the readiness that Kubernetes reports for this Node, or undefined if no kubelet has joined. */
  readiness(document: Document | undefined): Promise<NodeReadiness | undefined>;
  /** Returns the hardware summary. */
  hardware(): Promise<NodeAnswer["machine"]>;
}

export interface NodeStatusDependencies extends Partial<HealthSource> {
  readonly host: Host;
  readonly paths: NodePaths;
  readonly state: NodeStateStore;
  readonly stateProblem?: AppError;
  readonly boot?: BootFacts;
  readonly diskMove?: DiskMoveBetweenMachines | undefined;
  readonly version: string;
  readonly bootstrap: BootstrapControl;
  readonly collectors: StatusCollectors;
  readonly space?: Pick<SpaceService, "filesystems"> | undefined;
  readonly upgrades?: Pick<UpgradeService, "status"> | undefined;
  readonly bootloader?: { readonly status: () => NodeAnswer["bootloader"] } | undefined;
  readonly encryption?: Pick<SystemEncryptionService, "status"> | undefined;
  /** Returns the state of the cluster's add-ons from the add-on watch. */
  readonly addons?: () => NodeAnswer["addons"];
  /** Returns the workloads that are not ready from the workload watch. */
  readonly workloads?: () => NodeAnswer["workloads"];
  readonly workerProfile?: () => NodeAnswer["workerProfile"];
  readonly secretEncryption?: () => NodeAnswer["secretEncryption"];
  /** Returns the etcd members from the etcd watch. */
  readonly etcd?: () => NodeAnswer["etcd"];
  readonly datastore?: () => NodeAnswer["datastore"];
  /** Returns what the k0s watch has last seen. */
  readonly isK0sDown?: () => boolean;
}

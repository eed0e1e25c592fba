/** API types for the cluster queries and the lease that an upgrade requests from a controller. */
import type { ControlPlaneAnswer } from "./wire.ts";

export interface LeaseAnswer {
  readonly holder: string;
  readonly until: string;
}

/** GET /v1/upgrade/cluster. */
export interface UpgradeClusterAnswer {
  readonly controlPlane: ControlPlaneAnswer;
  /** Those that take pods. `cordon`: whether an upgrade has cordoned it, or anybody else. */
  readonly nodes: readonly { readonly name: string; readonly ready: boolean; readonly cordon?: "upgrade" | "other" }[];
  /** Absent while nobody holds it. */
  readonly lease?: LeaseAnswer;
}

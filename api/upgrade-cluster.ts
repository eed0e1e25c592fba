/** API types for the cluster queries and the lease that an upgrade requests from a controller. */
import type { ControlPlaneAnswer } from "./wire.ts";

export interface LeaseBody {
  readonly run: string;
  readonly seconds: number;
}

export interface LeaseAnswer {
  readonly holder: string;
  readonly until: string;
}

export interface SpareControllerBody {
  readonly controller: string;
}

/** The response of `GET /v1/upgrade/cluster`: the cluster state needed to coordinate an upgrade. */
export interface UpgradeClusterAnswer {
  readonly controlPlane: ControlPlaneAnswer;
  /** The nodes that run pods. `cordon` tells whether a node was cordoned by an upgrade or by someone else. */
  readonly nodes: readonly {
    readonly name: string;
    readonly ready: boolean;
    readonly cordon?: "upgrade" | "other";
    /**
     * The machine that holds this name, as `machineID` in `GET /v1/node`. Absent if no kubelet has reported under the
     * name.
     */
    readonly machineID?: string;
    /** The mainboard of that machine, as `systemUUID` in `GET /v1/node`. */
    readonly systemUUID?: string;
  }[];
  /** The upgrade lease. Absent while nobody holds it. */
  readonly lease?: LeaseAnswer;
}

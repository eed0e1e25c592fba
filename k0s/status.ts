/** Returns true if this is the version of the k0s simulator, which runs no pods. */
export const isSimulatorVersion = (version: string | undefined): boolean => version?.endsWith("-sim") === true;

/** The state of k0s and of its Kubernetes Node, as the node's status reports it. */
export interface K0sStanding {
  readonly version: string;
  readonly service: string;
  readonly active: boolean;
  /** The error with which k0s exited, while systemd waits to restart it. */
  readonly ended?: string;
  /** The reason why Corium is keeping k0s from starting. */
  readonly held?: string;
  /**
   * True if the Node is `Ready` and its kubelet has reported during this boot. Absent if there is no Node or the query
   * failed.
   */
  readonly nodeReady?: boolean;
  /**
   * Set while the node starts for the first time and has never been ready. `nodeMessage` says what it is waiting for.
   */
  readonly nodeStarting?: true;
  /** The reason why the Node is not ready, or why the query failed. */
  readonly nodeMessage?: string;
  /** The pressure conditions that the kubelet reports, such as `DiskPressure`. Absent if there are none. */
  readonly nodePressure?: readonly string[];
  /** Set if this image contains the k0s simulator used by tests instead of real Kubernetes. */
  readonly standIn?: true;
}

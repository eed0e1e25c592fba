/** How k0s stands on this node, and the Node that it makes of it, as a status tells it. */
export interface K0sStanding {
  readonly version: string;
  readonly service: string;
  readonly active: boolean;
  /** Why k0s ended, in its own words, while systemd waits to start it again. */
  readonly ended?: string;
  /** Why Corium keeps k0s from starting. */
  readonly held?: string;
  /** Its Node is `Ready`, and its kubelet reports in this boot; absent where it has none, or it could not be asked for. */
  readonly nodeReady?: boolean;
  /** The node starts for the first time and never was ready; `nodeMessage` says what it waits for. */
  readonly nodeStarting?: true;
  /** Why not, or what hindered the question. */
  readonly nodeMessage?: string;
  /** The k0s of this image is the tests' stand-in, not Kubernetes. */
  readonly standIn?: true;
}

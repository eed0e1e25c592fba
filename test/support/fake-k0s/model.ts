/** The state of the fake k0s. The nodes of one cluster may share `controlPlane` and `kube`. */
import type { K0sCall, K0sOutput } from "./call.ts";
import type { FakeCharts } from "./charts.ts";
import type { FakeKube } from "./kube.ts";
import type { FakeStacks } from "./stacks.ts";

export interface FakeControlPlane {
  /** The names of the etcd members. A member without an entry in `peerUrls` has its name as its address. */
  members: readonly string[];
  readonly peerUrls?: Map<string, string>;
  leader?: string;
  /** The members that no longer renew their lease. */
  silent?: readonly string[];
  withoutLease?: readonly string[];
}

export interface K0sState {
  version: string;
  /** If true, etcd and kubectl respond even though the host has no running k0s unit. */
  isAlwaysUp?: boolean;
  /** The number of `k0s status` probes that fail after a start before one succeeds. `probes` counts them. */
  slowness: number;
  probes: { readonly pid: number; count: number };
  /** A config containing this text makes the unit crash-loop, as a bad API server flag would. */
  poison?: string;
  /** How the first runs after a start exit, in order. The run after them keeps running. */
  exits: readonly { readonly afterMs: number; readonly says: string }[];
  /** Config that contains this is refused by `k0s config validate`. */
  invalid?: string;
  /** Whether a worker reaches the API server. */
  isConnected: boolean;
  hasLeftEtcd?: boolean;
  controlPlane: FakeControlPlane;
  kube: FakeKube;
  readonly charts: FakeCharts;
  readonly stacks: FakeStacks;
  /** Name of a chart whose release fails. */
  badChart?: string;
  /** Charts whose object is gone. */
  readonly uninstalled: Set<string>;
  /** Objects of other kinds, keyed by `RESOURCE NAMESPACE/NAME`. The API does not know a resource that has none. */
  readonly objects: Map<string, object>;
}

export type K0sCommand = (call: K0sCall, k0s: K0sState) => K0sOutput;

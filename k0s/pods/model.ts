/** The containers of a node's pods, and the time that they get to exit when the node shuts down. */

/** The grace period of a pod that sets none. */
export const DEFAULT_GRACE_SECONDS = 30;

/**
 * The longest grace periods at shutdown. The workloads with volumes and those without share one limit. The sum of all
 * limits in this file must stay below the one in iso/rootfs/usr/lib/corium/stop-pods.
 */
export const GRACE_LIMIT_SECONDS = { workload: 300, system: 60 } as const;
/** The workloads without volumes get this long even if those with volumes have used up the shared limit. */
export const MIN_WORKLOAD_LIMIT_SECONDS = 30;
/** As with the kubelet, a container gets this long after its stop signal even if its hook used up the grace period. */
export const MIN_STOP_SECONDS = 2;
/** The time for flushing and unmounting all volumes. */
export const UNMOUNT_LIMIT_SECONDS = 60;

export type PreStopHook =
  | { readonly kind: "exec"; readonly command: readonly string[] }
  | { readonly kind: "sleep"; readonly seconds: number }
  | {
      readonly kind: "http";
      readonly scheme: string;
      /** Undefined means the pod's own address. */
      readonly host: string | undefined;
      readonly port: number;
      readonly path: string;
      readonly headers: Readonly<Record<string, string>>;
    };

export interface PodContainer {
  readonly id: string;
  readonly sandboxId: string;
  readonly podUid: string;
  readonly namespace: string;
  /** The name for messages: NAMESPACE/POD/CONTAINER. */
  readonly name: string;
  readonly graceSeconds: number;
  readonly preStop: PreStopHook | undefined;
}

/**
 * The one table of health checks. The verdict, the console, `cctl status`, the web UI, events, metrics,
 * `cctl cluster apply` and docs/reference/checks.md all follow from it. A code exists only as a key of this table.
 */
import type { CheckKind } from "./kind.ts";
import { CLUSTER_CHECK_KINDS } from "./kinds/cluster.ts";
import { KUBERNETES_CHECK_KINDS } from "./kinds/kubernetes.ts";
import { MACHINE_CHECK_KINDS } from "./kinds/machine.ts";
import { NETWORK_CHECK_KINDS } from "./kinds/network.ts";
import { STORAGE_CHECK_KINDS } from "./kinds/storage.ts";
import { WORKLOAD_CHECK_KINDS } from "./kinds/workload.ts";

const KINDS = {
  ...MACHINE_CHECK_KINDS,
  ...NETWORK_CHECK_KINDS,
  ...STORAGE_CHECK_KINDS,
  ...KUBERNETES_CHECK_KINDS,
  ...CLUSTER_CHECK_KINDS,
  ...WORKLOAD_CHECK_KINDS,
};

export type CheckCode = keyof typeof KINDS;

export const CHECK_KINDS: Readonly<Record<CheckCode, CheckKind>> = KINDS;

export const isCheckCode = (code: string): code is CheckCode => Object.hasOwn(CHECK_KINDS, code);

import { sha256Of } from "../core/sha256.ts";

/** Returns the cluster's ID, which is the SHA-256 of its CA certificate (`pki/ca.crt`). */
export const computeClusterId = (caCertificate: string): string => sha256Of(caCertificate.trim());

/** Returns a name such as `shop-3f2a9c1e`, which tells a cluster from others of the same name. */
export const formatUniqueClusterName = (name: string, id: string): string => `${name}-${id.slice(0, 8)}`;

/** The rehearsal of a restore has its original's name and CA, so lists and kubeconfigs give it another name. */
export const formatRehearsalName = (name: string): string => `${name}-rehearsal`;

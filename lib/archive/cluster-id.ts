import { sha256Of } from "../core/sha256.ts";

/** Returns the cluster's ID, which is the SHA-256 of its CA certificate (`pki/ca.crt`). */
export const computeClusterId = (caCertificate: string): string => sha256Of(caCertificate.trim());

/** Describes a node's overall health in the same way for cctl and for the console. */
import type { NodeAnswer } from "../node.ts";

/**
 * Until a node is provisioned, the things its document declares have not been created, so they must not be reported as
 * missing.
 */
export const isProvisioned = (node: NodeAnswer | undefined): boolean =>
  node?.phase === "in-service" || node?.phase === "degraded";

/** Until a node is provisioned, most checks have not run, so its health is pending unless one has failed. */
export const describeHealth = (node: NodeAnswer): NodeAnswer["health"]["verdict"] | "pending" =>
  node.health.verdict === "healthy" && !isProvisioned(node) ? "pending" : node.health.verdict;

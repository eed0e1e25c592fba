import { METRICS_CONTENT_TYPE, formatPrometheusMetrics } from "../metrics.ts";
import { textResponse } from "../problem.ts";
import type { Route } from "../route.ts";
import { readCachedOrFreshNodeStatus } from "./status.ts";

export const METRICS_ROUTES: readonly Route[] = [
  {
    id: "getMetrics",
    method: "GET",
    path: "/metrics",
    role: "readonly",
    summary: "Get the node's Prometheus metrics",
    needsNoState: true,
    async run(context) {
      const text = formatPrometheusMetrics(await readCachedOrFreshNodeStatus(context));
      return textResponse(text, METRICS_CONTENT_TYPE);
    },
  },
];

import { METRICS_TYPE, metricsOf } from "../metrics.ts";
import { plainText } from "../problem.ts";
import type { Route } from "../route.ts";
import { nodeFor } from "./status.ts";

export const METRICS_ROUTES: readonly Route[] = [
  {
    id: "getMetrics",
    method: "GET",
    path: "/metrics",
    role: "readonly",
    summary: "what the node says of itself, for Prometheus",
    needsNoState: true,
    async run(context) {
      const text = metricsOf(await nodeFor(context));
      return plainText(text, METRICS_TYPE);
    },
  },
];

/** Guards the routes that only a controller in service can serve. */
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import { problem, type ErrorResponse } from "./problem.ts";
import type { ApiServices } from "./services.ts";

export interface RunningControllerConfig {
  readonly document: Document;
  readonly baseline: AppliedConfigBaseline;
}

/** Returns the document that the node runs, whatever its role. */
export function readRunningDocument({ state, config }: ApiServices): Document | undefined {
  const text = state.baseline.get()?.document.text;
  return text === undefined ? undefined : config.parse(text, NOW_MS_FOR_APPLIED_DOCUMENT).document;
}

/** Fails with a response that explains why this node cannot serve the request and which node can. */
export function requireController(services: ApiServices): Result<RunningControllerConfig, ErrorResponse> {
  const [baseline, document] = [services.state.baseline.get(), readRunningDocument(services)];
  if (baseline === undefined || document?.role === undefined) {
    return err(problem(409, "this node is not part of a cluster yet", { reason: "not-in-service" }));
  }
  if (document.role === "worker") {
    return err(
      problem(409, "this node is a worker; send this request to a controller of its cluster", {
        reason: "not-a-controller",
      }),
    );
  }
  return ok({ document, baseline });
}

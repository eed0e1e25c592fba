/** Validates a document that the API receives before the first boot. */
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { EARLIER_VALUES_HEADER, type ParsedProposedDocument, parseWithEarlierValues } from "../../diff/proposal.ts";
import type { RouteContext } from "./route.ts";

/**
 * A blank machine knows nothing of the one that it replaces, so the caller decides about that one's values. A node that
 * joins after its reset, as in a recovery, has erased the document that it could compare with.
 */
export function parseFirstDocument(
  { services: { config, host, state }, header }: Pick<RouteContext, "services" | "header">,
  text: string,
): ParsedProposedDocument {
  const isSuccessor =
    header(EARLIER_VALUES_HEADER.toLowerCase()) === "accept" ||
    (state.meta.get("held") !== undefined &&
      config.parse(text, NOW_MS_FOR_APPLIED_DOCUMENT).document?.join !== undefined);
  return isSuccessor ? parseWithEarlierValues(config.parse, text, host.clock.nowMs()) : config.parse(text);
}

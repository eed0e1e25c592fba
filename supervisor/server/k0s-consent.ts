import { K0S_CONSENT_HEADER, type K0sConsent, parseK0sConsent } from "../../lib/bundle/k0s-change.ts";
import type { RouteContext } from "./route.ts";

/** An unknown value counts as no consent. */
export const readK0sConsentHeader = ({ header }: Pick<RouteContext, "header">): K0sConsent | undefined =>
  parseK0sConsent(header(K0S_CONSENT_HEADER.toLowerCase()));

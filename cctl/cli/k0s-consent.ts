/** The flags with which a restore or a join may change the Kubernetes version, and the header that passes them on. */
import { K0S_CONSENT_HEADER, type K0sConsent } from "../../lib/bundle/k0s-change.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";

export const JOIN_KUBERNETES_FLAG: FlagSpec = {
  name: "kubernetes",
  help: "Allow a new controller to bring the next minor version of Kubernetes",
};

export const VERSION_SKEW_FLAG: FlagSpec = {
  name: "allow-version-skew",
  help: "Restore across several minor versions of Kubernetes (unsupported)",
};

export const readK0sConsent = ({ flags }: ParsedArguments): K0sConsent | undefined =>
  flags.has(VERSION_SKEW_FLAG.name) ? "any" : flags.has("kubernetes") ? "next-minor" : undefined;

export const toK0sConsentHeader = (consent: K0sConsent | undefined): Readonly<Record<string, string>> =>
  consent === undefined ? {} : { [K0S_CONSENT_HEADER]: consent };

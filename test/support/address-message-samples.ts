import { addressMessages } from "../../config/messages/addresses.ts";
import type { ValidationProblem } from "../../config/messages/codes.ts";
import { ipRangeLabelsForMessages } from "../../config/messages/rules.ts";

const SHARED = ["192.0.2.11", "harbour-2", "harbour-1"] as const;

export const addressProblems: readonly ValidationProblem[] = [
  addressMessages.invalid("eno2"),
  addressMessages.hostBits("192.0.2.11", "192.0.2.0/24"),
  addressMessages.noIpv4(),
  addressMessages.inClusterRange("10.244.0.11", ipRangeLabelsForMessages.podCIDR, "10.244.0.0/16"),
  addressMessages.noDualStack(),
  addressMessages.withOverlay(),
  addressMessages.overruled("spec.api.address"),
  addressMessages.shared(...SHARED),
  addressMessages.possiblyShared(...SHARED),
  addressMessages.sharedNodeAddress(...SHARED),
  addressMessages.sharedInPatch(...SHARED),
];

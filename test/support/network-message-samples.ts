import { bridgeMessages } from "../../config/messages/bridges.ts";
import type { ValidationProblem } from "../../config/messages/codes.ts";
import { networkArgMessages } from "../../config/messages/network-args.ts";

const samples: Readonly<Record<keyof typeof bridgeMessages | keyof typeof networkArgMessages, ValidationProblem>> = {
  membersMissing: bridgeMessages.membersMissing(),
  reservedName: bridgeMessages.reservedName("kube-bridge"),
  memberKind: bridgeMessages.memberKind("br1"),
  memberTaken: bridgeMessages.memberTaken("eno1", "bond0"),
  memberSetting: bridgeMessages.memberSetting("addresses", "br0"),
  memberMtu: bridgeMessages.memberMtu(9000, "bond0", 1500),
  haMember: bridgeMessages.haMember("eno1", "br0"),
  invalid: networkArgMessages.invalid("nameserver", "the value is not one IP address"),
  bondOptions: networkArgMessages.bondOptions(),
  noNetmask: networkArgMessages.noNetmask(),
  unsupported: networkArgMessages.unsupported("team"),
};

export const networkSampleProblems: readonly ValidationProblem[] = Object.values(samples);

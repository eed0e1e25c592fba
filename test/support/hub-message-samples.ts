import type { ValidationProblem } from "../../config/messages/codes.ts";
import { hubMessages as messages } from "../../config/messages/hub.ts";

const samples: Readonly<Record<keyof typeof messages, ValidationProblem>> = {
  notARange: messages.notARange("10.200.7"),
  overlap: messages.overlap("192.168.0.0/16", "the address of shop-1"),
  outsideNetwork: messages.outsideNetwork("10.200.7.0/24"),
  sharedField: messages.sharedField("address", "shop-1", "shop-2"),
  carriesKubernetes: messages.carriesKubernetes("hub0"),
};

export const hubSampleProblems: readonly ValidationProblem[] = Object.values(samples);

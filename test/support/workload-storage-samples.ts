import type { ValidationProblem } from "../../config/messages/codes.ts";
import { workloadStorageMessages } from "../../config/messages/workload-storage.ts";

export const workloadStorageProblems: readonly ValidationProblem[] = [
  workloadStorageMessages.kubeletUnencrypted("vault"),
  workloadStorageMessages.volumeGroupName("/dev/shop"),
];

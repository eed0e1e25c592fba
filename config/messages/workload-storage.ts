import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** Messages about the host settings that storage drivers need. */
export const workloadStorageMessages = {
  kubeletUnencrypted: (volume: string): ValidationProblem =>
    problem(
      "unencrypted",
      `the kubelet's keys and emptyDir volumes would be outside the encrypted volume ${volume}`,
      "set install.encrypt, mount another encrypted volume at /var/lib/kubelet, or set this field to /var/lib/k0s/kubelet",
    ),
  volumeGroupName: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid LVM volume group name`,
      "use the name that `vgs` prints: up to 127 letters, digits and + _ . -, not starting with -",
    ),
};

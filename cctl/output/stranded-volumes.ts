/** Formats what a plan says about the volumes of machines that leave a cluster. */
import { formatPlanSection } from "./plan-section.ts";

/** A volume or named directory that stays on a machine which leaves. */
export interface StrandedVolume {
  readonly name: string;
  readonly node: string;
  /** Absent if only the claim's name is known. */
  readonly path?: string;
  /** The last good copy. `none` is the machine's own report; `not-found` comes from a controller's backup destination. */
  readonly copy: { readonly at: string; readonly isOnSameMachine?: true } | "none" | "not-found" | "unknown";
  /** The pods that use it. Absent if the cluster did not list them. */
  readonly pods?: readonly string[] | undefined;
}

function describeCopy({ name, node, copy }: StrandedVolume): string {
  if (copy === "none") return `${name}: ${node} has made NO COPY of it`;
  if (copy === "not-found") return `${name}: NO COPY from ${node} was found at the backup destination`;
  if (copy === "unknown")
    return `${name}: unknown whether it has a copy; ${node} does not report one, and no backup destination could be searched`;
  if (copy.isOnSameMachine) return `${name}: the last copy, from ${copy.at}, is ALSO ON ${node} and leaves with it`;
  return `${name}: the last copy is from ${copy.at}; later changes are only on ${node}`;
}

const describePods = ({ name, pods }: StrandedVolume): readonly string[] =>
  pods?.map((pod) => `${pod}, which uses claim ${name}`) ?? [`every pod that uses claim ${name}`];

/** `copied` are the volumes that get a safety copy, so that their earlier copies do not matter. */
export const formatStrandedVolumes = (
  volumes: readonly StrandedVolume[],
  copied: readonly { readonly path: string }[] = [],
): readonly string[] => [
  ...formatPlanSection(
    "copies of the volumes",
    volumes.filter(({ path }) => copied.every((each) => each.path !== path)).map(describeCopy),
  ),
  ...formatPlanSection("pods that stay Pending", volumes.flatMap(describePods)),
];

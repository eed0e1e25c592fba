import { chooseTestK0s } from "../../sandbox/container/k0s.ts";
import { type ContainerLab, createContainerTestLab } from "../../sandbox/container/lab.ts";

/**
 * Runs a benchmark on container nodes with a real k0s, because results from the simulator would not reflect a real
 * node.
 */
export async function withRealK0s(
  measure: (lab: ContainerLab) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  if (!chooseTestK0s().isReal) return ["not measured: this needs a real k0s; see docs/development/containers.md"];
  const lab = await createContainerTestLab();
  try {
    return await measure(lab);
  } finally {
    await lab.close();
  }
}

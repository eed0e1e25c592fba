/** Lists a cluster's objects, so that tests can compare them at two points in time. */
import {
  BUILT_IN_RESOURCE_TYPES,
  formatQualifiedResourceName,
  type SimKubeObject,
} from "../../qemu/k0s-sim/resources.ts";
import type { TestK0sChoice } from "../../../sandbox/container/k0s.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";

/** Kubernetes creates and deletes these by itself as Nodes and pods come and go. */
const TRANSIENT =
  /^(?:events|leases|pods|endpointslices|certificatesigningrequests|componentstatuses)(?:\.|$)|\.metrics\./;

/** Returns `KIND [NAMESPACE/]NAME UID` for each object that is not being deleted, so one that was created again differs. */
export async function listClusterObjects(node: ContainerNode, k0s: TestK0sChoice): Promise<readonly string[]> {
  // kubectl fails when one API group is unavailable, after it has printed all others.
  const resources = k0s.isReal
    ? (await node.shell.run("k0s kubectl api-resources --verbs=list -o name")).stdout.trim().split("\n")
    : BUILT_IN_RESOURCE_TYPES.map(formatQualifiedResourceName);
  const wanted = resources.filter((name) => !TRANSIENT.test(name));
  const objects: SimKubeObject[] = [];
  for (const names of k0s.isReal ? [wanted.join(",")] : wanted) {
    const list = JSON.parse(await node.kubectl(["get", names, "-A", "-o", "json"])) as { items: SimKubeObject[] };
    objects.push(...list.items);
  }
  return objects
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .map(
      ({ kind, metadata: { namespace, name, uid } }) =>
        `${kind} ${namespace === undefined ? "" : `${namespace}/`}${name} ${uid}`,
    );
}

/** Serves the API discovery documents, which a real kubectl reads before any other request. */
import { formatResourceApiVersion, type KubeResourceType } from "./resources.ts";

const VERBS = ["create", "delete", "get", "list", "patch", "update"];

/** Returns the discovery document at this path, or undefined if the path is not one of discovery. */
export function findDiscoveryDocument(resources: readonly KubeResourceType[], path: string): object | undefined {
  if (path === "/api") return { kind: "APIVersions", versions: ["v1"] };
  if (path === "/apis") return { kind: "APIGroupList", apiVersion: "v1", groups: listApiGroups(resources) };
  const groupVersion = /^\/apis?\/(.+)$/.exec(path)?.[1];
  const served = resources.filter((resource) => formatResourceApiVersion(resource) === groupVersion);
  if (served.length === 0) return undefined;
  return {
    kind: "APIResourceList",
    apiVersion: "v1",
    groupVersion,
    resources: served.map(({ plural, kind, isNamespaced, short }) => ({
      name: plural,
      singularName: kind.toLowerCase(),
      kind,
      namespaced: isNamespaced,
      verbs: VERBS,
      shortNames: short === undefined ? [] : [short],
    })),
  };
}

function listApiGroups(resources: readonly KubeResourceType[]): readonly object[] {
  const groups = Map.groupBy(
    resources.filter(({ group }) => group !== ""),
    ({ group }) => group,
  );
  return [...groups].map(([name, members]) => {
    const versions = [...new Set(members.map(({ version }) => version))].map((version) => ({
      groupVersion: `${name}/${version}`,
      version,
    }));
    return { name, versions, preferredVersion: versions[0] };
  });
}

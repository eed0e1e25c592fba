/** Minimal definitions of k0s's custom resources, with the fields that Corium reads, and builders for test objects. */
const text = { type: "string" };

const defineCrd = (
  { name, plural, group, scope }: { readonly [key in "name" | "plural" | "group" | "scope"]: string },
  spec: object,
  status: object,
): object => ({
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: `${plural}.${group}` },
  spec: {
    group,
    scope,
    names: { kind: name, plural },
    versions: [
      {
        name: "v1beta1",
        served: true,
        storage: true,
        subresources: { status: {} },
        schema: {
          openAPIV3Schema: {
            type: "object",
            properties: {
              spec: { type: "object", properties: spec },
              status: { type: "object", properties: status },
            },
          },
        },
      },
    ],
  },
});

export const CHART_RESOURCE = "charts.helm.k0sproject.io";
export const ETCD_MEMBER_RESOURCE = "etcdmembers.etcd.k0sproject.io";

export const chartCrd = defineCrd(
  { name: "Chart", plural: "charts", group: "helm.k0sproject.io", scope: "Namespaced" },
  { chartName: text, releaseName: text, namespace: text, version: text, values: text, timeout: text },
  {
    releaseName: text,
    namespace: text,
    version: text,
    updated: text,
    error: text,
    valuesHash: text,
    revision: { type: "integer" },
  },
);

export const etcdMemberCrd = defineCrd(
  { name: "EtcdMember", plural: "etcdmembers", group: "etcd.k0sproject.io", scope: "Cluster" },
  { leave: { type: "boolean" } },
  { peerAddress: text, memberID: text },
);

/** k0s removes this finalizer once Helm has uninstalled the release. */
const FINALIZER = "helm.k0sproject.io/uninstall-helm-release";

export const makeChartObject = (name: string): object => ({
  apiVersion: "helm.k0sproject.io/v1beta1",
  kind: "Chart",
  metadata: { name: `k0s-addon-chart-${name}`, namespace: "kube-system", finalizers: [FINALIZER] },
  spec: { chartName: `test/${name}`, releaseName: name, namespace: "apps", version: "0.1.0" },
});

export const makeEtcdMemberObject = (name: string): object => ({
  apiVersion: "etcd.k0sproject.io/v1beta1",
  kind: "EtcdMember",
  metadata: { name },
  spec: { leave: false },
});

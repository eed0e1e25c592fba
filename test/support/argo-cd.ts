/** The Argo CD objects that a handover inspects, as JSON for kubectl: the Application CRD and an Application. */

const ANY_OBJECT = { type: "object", "x-kubernetes-preserve-unknown-fields": true };

export const ARGO_APPLICATION_CRD = JSON.stringify({
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "applications.argoproj.io" },
  spec: {
    group: "argoproj.io",
    scope: "Namespaced",
    names: { kind: "Application", plural: "applications", shortNames: ["app", "apps"] },
    versions: [{ name: "v1alpha1", served: true, storage: true, schema: { openAPIV3Schema: ANY_OBJECT } }],
  },
});

export function argoApplicationJson(
  name: string,
  {
    sync,
    health,
    isAutomated = true,
  }: { readonly sync: string; readonly health: string; readonly isAutomated?: boolean },
): string {
  return JSON.stringify({
    apiVersion: "argoproj.io/v1alpha1",
    kind: "Application",
    metadata: { name, namespace: "argocd" },
    spec: { project: "default", ...(isAutomated ? { syncPolicy: { automated: {} } } : {}) },
    status: { sync: { status: sync }, health: { status: health } },
  });
}

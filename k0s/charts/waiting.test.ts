import { expect, test } from "bun:test";
import { type NamespaceObjects, findWaitingCauses } from "./waiting.ts";

const plain = { name: "x", namespace: "apps" };
const own = { ...plain, annotations: { "meta.helm.sh/release-name": "web" } };
const workloads = [{ metadata: own, spec: { selector: { matchLabels: { app: "x" } } } }];
const service = { metadata: own, spec: { type: "LoadBalancer" } };
const claim = (storageClassName?: string, metadata = plain): object => ({
  metadata,
  spec: { storageClassName },
  status: { phase: "Pending" },
});
const pod = (reason: string, app = "x"): object => ({
  metadata: { ...plain, labels: { app } },
  spec: { volumes: [{ persistentVolumeClaim: { claimName: "x" } }] },
  status: { initContainerStatuses: [{ image: "r.example/x:1", state: { waiting: { reason } } }] },
});

test.each<[string, Partial<NamespaceObjects>, string[]]>([
  ["a Service without an address", { services: [service] }, ["Service apps/x has no address"]],
  ["no Service that has one", { services: [{ ...service, status: { loadBalancer: { ingress: [{}] } } }] }, []],
  ["a pod's claim, and not the pod", { pods: [pod("")], claims: [claim()] }, ["apps/x has no StorageClass"]],
  ["a class that does not exist", { claims: [claim("gp2", own)] }, ["gp2, which does not exist"]],
  ["no missing class if classes are unknown", { claims: [claim("gp2", own)], storageClasses: undefined }, ["gp2 yet"]],
  ["an image once", { pods: [pod("ErrImagePull"), pod("ImagePullBackOff")] }, ["r.example/x:1 cannot be pulled"]],
  ["a pod that crashes", { pods: [pod("CrashLoopBackOff")] }, ["pod apps/x is not ready (CrashLoopBackOff)"]],
  [
    "nothing of another release",
    { services: [{ ...service, metadata: plain }], claims: [claim()], pods: [pod("ErrImagePull", "y")] },
    [],
  ],
])("names %s", (_, objects, causes) => {
  const found = findWaitingCauses("web", {
    services: [],
    claims: [],
    pods: [],
    storageClasses: [],
    workloads,
    ...objects,
  });
  expect(found).toEqual(causes.map((cause) => expect.stringContaining(cause)));
});

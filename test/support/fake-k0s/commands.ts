/** The commands that the fake k0s knows. The first entry that matches a command's first words runs it. */
import { LIVE_OBJECT_TEMPLATE } from "../../../k0s/objects/live.ts";
import { fakeJoinToken, fakeKubeconfig } from "./access.ts";
import { formatList, k0sError, notFound, startsWithWords } from "./call.ts";
import { leaveEtcd, listLeases, listMembers } from "./control-plane.ts";
import { reset, restore } from "./data.ts";
import { drainNode, getLease, getPods, listBudgets, listNodes, patchNode, writeLease } from "./kube.ts";
import type { K0sCommand } from "./model.ts";
import { findRunningRole, install, NOT_RUNNING, reportStatus, validateConfig } from "./service.ts";

const releaseOf = (chartObject: string): string => chartObject.replace("k0s-addon-chart-", "");

const getCharts: K0sCommand = ({ resource, name }, { charts, uninstalled }) => {
  const items = charts.list().filter(({ metadata }) => !uninstalled.has(releaseOf(metadata.name)));
  if (name === "") return formatList(items);
  const found = items.find(({ metadata }) => metadata.name === name);
  return found === undefined ? notFound(resource, name) : JSON.stringify(found);
};

const getObject: K0sCommand = ({ resource, name, flag }, { objects }) => {
  if (!objects.keys().some((key) => key.startsWith(`${resource} `)))
    return { exitCode: 1, stderr: `error: the server doesn't have a resource type "${resource.split(".")[0]}"\n` };
  const found = objects.get(`${resource} ${flag("-n")}/${name}`);
  return found === undefined ? notFound(resource, name) : JSON.stringify(found);
};

const COMMANDS = Object.entries<K0sCommand>({
  version: (_, { version }) => `${version}\n`,
  install,
  status: reportStatus,
  reset,
  restore,
  "config validate": validateConfig,
  "kubeconfig admin": () => fakeKubeconfig("https://10.0.0.4:6443"),
  "token create": ({ flag }) => `${fakeJoinToken(flag("--role") ?? "")}\n`,
  "etcd member-list": listMembers,
  "etcd leave": leaveEtcd,
  "kubectl get --raw": () => "ok",
  "kubectl get -f": ({ host, stdinText }, { stacks }) => stacks.find(host, stdinText),
  "kubectl get nodes": (_, { kube }) => listNodes(kube),
  "kubectl patch node": ({ name, flag }, { kube }) => patchNode(kube, name, flag("-p") ?? ""),
  "kubectl drain": ({ args }, { kube }) => drainNode(kube, args[2] ?? ""),
  "kubectl get pods": ({ args, flag }, { kube }) => getPods(kube, flag("-n"), args),
  "kubectl get poddisruptionbudgets": (_, { kube }) => listBudgets(kube),
  "kubectl get leases": listLeases,
  "kubectl get lease": (_, { kube }) => getLease(kube),
  "kubectl patch lease": ({ flag }, { kube }) => writeLease(kube, flag("-p") ?? ""),
  "kubectl create": ({ stdinText }, { kube }) => (stdinText.includes('"Lease"') ? writeLease(kube, stdinText) : ""),
  "kubectl get charts.helm.k0sproject.io": getCharts,
  "kubectl patch charts.helm.k0sproject.io": (call, { charts }) => charts.patch(releaseOf(call.name), call),
  "kubectl delete charts.helm.k0sproject.io": ({ name, host }, { charts }) => {
    charts.remove(releaseOf(name), host.clock.nowMs());
    return "";
  },
  "kubectl get secrets": (_, { charts }) =>
    [...charts.pending].map(([key, sinceMs]) => `${key} ${new Date(sinceMs).toISOString()}\n`).join(""),
  "kubectl delete secret": ({ flag }, { charts }) => {
    const [, release, version] = /,name=([^,]+),version=(\S+)$/.exec(flag("-l") ?? "") ?? [];
    charts.pending.delete(`${flag("-n")} ${release} ${version}`);
    return "";
  },
  "kubectl api-resources": () => "configmaps\nnamespaces\n",
  "kubectl get": (call, k0s) =>
    call.flag("-o") === LIVE_OBJECT_TEMPLATE
      ? k0s.stacks.list(call.host, call.resource, call.flag("-l"))
      : getObject(call, k0s),
  // Every other deletion is accepted and has no effect.
  "kubectl delete": () => "",
});

export const runK0sCall: K0sCommand = (call, k0s) => {
  const { host, args } = call;
  const isDown = () => k0s.isAlwaysUp !== true && findRunningRole(host, k0s) === undefined;
  if (args[0] === "etcd" && isDown()) return NOT_RUNNING;
  if (args[0] === "kubectl") {
    if (isDown()) return k0sError("connection refused");
    if (k0s.kube.failure !== undefined) return k0s.kube.failure;
    k0s.charts.look(host, host.unitTable.get("k0scontroller.service")?.mainPid ?? 0);
  }
  const [, command] = COMMANDS.find(([words]) => startsWithWords(call, words)) ?? [];
  return command?.(call, k0s) ?? k0sError(`unknown command ${call.line}`);
};

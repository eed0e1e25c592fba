import * as z from "zod";
import type { ValidationProblem } from "../messages/codes.ts";
import { invalidValueMessages } from "../messages/values.ts";

/** Matches normalized sysctl names, without globs. A slash stands for a dot in an interface name (sysctl.d(5)). */
const NAME = /^(?:abi|debug|dev|fs|kernel|net|sunrpc|user|vm)\.[\w-]+(?:[./][\w-]+)*$/;
/** The kubelet, k0s or Corium's hostname setup overwrite these parameters at every start. */
const MANAGED_SYSCTLS =
  /^(?:kernel\.(?:hostname|panic|panic_on_oops|keys\.root_max(?:keys|bytes))|vm\.(?:overcommit_memory|panic_on_oom)|net\.ipv4\.ip_forward|net\.ipv[46]\.conf\.(?:all|default)\.forwarding|net\.bridge\.bridge-nf-call-ip6?tables)$/;
/**
 * Matches `NAME=VALUE` settings that the kernel does not allow to be undone. The kernel also accepts octal and hex, and
 * stops parsing at a space.
 */
const IRREVERSIBLE_SETTINGS =
  /^kernel\.(?:(?:modules|kexec_load)_disabled=|(?:unprivileged_bpf_disabled=(?:0[xX])?0*1|yama\.ptrace_scope=(?:0[xX])?0*3)(?: |$))/;

/** Splits a per-interface parameter into its prefix, the interface and the rest. Only the interface can have dots. */
const INTERFACE_PARAMETER = /^(net\.(?:ipv[46]\.(?:conf|neigh)|mpls\.conf)\.)(.+)(\.[\w-]+)$/;

export const swapDotsAndSlashes = (name: string): string =>
  name.replace(/[./]/g, (separator) => (separator === "." ? "/" : "."));

/**
 * Returns a name as `sysctl -a` prints it, such as `net.ipv4.conf.eno1/7.rp_filter`. It may also be written as a path
 * (`net/ipv4/conf/eno1.7/rp_filter`), or with dots only.
 */
function normalizeSysctlName(written: string): string {
  const name = /^\w+\//.test(written) ? swapDotsAndSlashes(written) : written;
  return name.replace(
    INTERFACE_PARAMETER,
    (_, prefix: string, link: string, rest: string) => `${prefix}${link.replaceAll(".", "/")}${rest}`,
  );
}

/** Returns the parameter whose value a new interface starts with. Any other name is returned unchanged. */
export const defaultInterfaceSysctlOf = (name: string): string => name.replace(INTERFACE_PARAMETER, "$1default$3");

const COUNTERPART_PAIRS = [
  ["vm.dirty_bytes", "vm.dirty_ratio"],
  ["vm.dirty_background_bytes", "vm.dirty_background_ratio"],
  ["vm.overcommit_kbytes", "vm.overcommit_ratio"],
];

/**
 * Returns a sysctl together with its counterpart, if it has one (such as vm.dirty_bytes and vm.dirty_ratio). Setting
 * one zeroes the other, and only setting the other undoes that.
 */
export const listCoupledSysctls = (name: string): readonly string[] =>
  COUNTERPART_PAIRS.find((pair) => pair.includes(name)) ?? [name];

function findSysctlProblem(
  name: string,
  value: string,
  all: ReadonlyMap<string, string>,
): ValidationProblem | undefined {
  if (name.length > 200 || !NAME.test(name)) return invalidValueMessages.sysctlName();
  if (MANAGED_SYSCTLS.test(name)) return invalidValueMessages.sysctlTaken(name);
  if (IRREVERSIBLE_SETTINGS.test(`${name}=${value}`)) return invalidValueMessages.sysctlOneWay(name);
  const [first = name] = listCoupledSysctls(name);
  if (first !== name && all.has(first)) return invalidValueMessages.sysctlTwin(first);
  return /^[ -~]{1,1024}$/.test(value) && value.trim() === value ? undefined : invalidValueMessages.sysctlValue();
}

export const sysctlsSchema = z
  .record(z.string(), z.union([z.string(), z.int()]))
  .superRefine((map, context) => {
    const firstSpellings = new Map(
      Object.keys(map)
        .toReversed()
        .map((written) => [normalizeSysctlName(written), written]),
    );
    for (const [written, value] of Object.entries(map)) {
      const name = normalizeSysctlName(written);
      const first = firstSpellings.get(name) ?? written;
      const problem =
        first === written
          ? findSysctlProblem(name, String(value), firstSpellings)
          : invalidValueMessages.sysctlRepeated(first);
      if (problem === undefined) continue;
      context.addIssue({ code: "custom", path: [written], message: problem.message, params: { problem } });
    }
  })
  .optional()
  .meta({
    class: "guarded",
    // Filter out invalid names, because a node may already run a document with the key `__proto__`. rules/host.ts
    // refuses it only in new documents.
    normal: (map?: Readonly<Record<string, string | number>>) =>
      map &&
      Object.fromEntries(
        Object.entries(map)
          .map(([name, value]) => [normalizeSysctlName(name), String(value)] as const)
          .filter(([name]) => NAME.test(name)),
      ),
    description: "Kernel parameters (sysctls). A parameter that is removed returns to its previous value.",
    rule: "names, with dots or slashes, that exist in the node's kernel and are not set by Kubernetes; each value is an integer or one line of text",
    examples: [{ "vm.max_map_count": 2097152, "net.ipv4.tcp_rmem": "4096 131072 16777216" }],
  });

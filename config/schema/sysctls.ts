import * as z from "zod";
import type { Problem } from "../messages/codes.ts";
import { valueSays } from "../messages/values.ts";

/** As sysctl.d(5) has them, without globs; a slash stands for a dot in the name of an interface. */
const NAME = /^(?:abi|debug|dev|fs|kernel|net|sunrpc|user|vm)\.[\w-]+(?:[./][\w-]+)*$/;
/** The kubelet, k0s or the hostname part set these at each start, over whatever a document says. */
const TAKEN =
  /^(?:kernel\.(?:hostname|panic|panic_on_oops|keys\.root_max(?:keys|bytes))|vm\.(?:overcommit_memory|panic_on_oom)|net\.ipv4\.ip_forward|net\.ipv[46]\.conf\.(?:all|default)\.forwarding|net\.bridge\.bridge-nf-call-ip6?tables)$/;
/** The kernel does not let these be set back; matched against `NAME=VALUE`. It reads octal and hex too, and stops at a space. */
const ONE_WAY =
  /^kernel\.(?:(?:modules|kexec_load)_disabled=|(?:unprivileged_bpf_disabled=(?:0[xX])?0*1|yama\.ptrace_scope=(?:0[xX])?0*3)(?: |$))/;

const TWINS = [
  ["vm.dirty_bytes", "vm.dirty_ratio"],
  ["vm.dirty_background_bytes", "vm.dirty_background_ratio"],
  ["vm.overcommit_kbytes", "vm.overcommit_ratio"],
];

/** Setting one of a pair makes the other 0, and only setting that other one takes it back. */
export const withTwin = (name: string): readonly string[] => TWINS.find((pair) => pair.includes(name)) ?? [name];

function problemOf(name: string, value: string, all: object): Problem | undefined {
  if (name.length > 200 || !NAME.test(name)) return valueSays.sysctlName();
  if (TAKEN.test(name)) return valueSays.sysctlTaken(name);
  if (ONE_WAY.test(`${name}=${value}`)) return valueSays.sysctlOneWay(name);
  const [first = name] = withTwin(name);
  if (first !== name && Object.hasOwn(all, first)) return valueSays.sysctlTwin(first);
  return /^[ -~]{1,1024}$/.test(value) && value.trim() === value ? undefined : valueSays.sysctlValue();
}

export const sysctls = z
  .record(z.string(), z.union([z.string(), z.int()]).meta({ valueless: "told" }))
  .superRefine((map, context) => {
    for (const [name, value] of Object.entries(map)) {
      const problem = problemOf(name, String(value), map);
      if (problem === undefined) continue;
      context.addIssue({ code: "custom", path: [name], message: problem.message, params: { problem } });
    }
  })
  .optional()
  .meta({
    class: "guarded",
    // A node may run a document with the key `__proto__`, which rules/host.ts refuses in a new one.
    normal: (map?: Readonly<Record<string, string | number>>) =>
      map &&
      Object.fromEntries(
        Object.entries(map)
          .filter(([name]) => NAME.test(name))
          .map(([name, value]) => [name, String(value)]),
      ),
    description: "Kernel parameters. One that is removed gets back the value that it had before.",
    rule: "dotted names that the node's kernel has, none that Kubernetes sets; a whole number or one line of text",
    examples: [{ "vm.max_map_count": 262144, "net.ipv4.tcp_rmem": "4096 131072 16777216" }],
  });

/** Turns the output of `corium bootstrap --dry-run` into a shell script that does the same without any check. */
import { dirname } from "node:path";
import { K0S_CONFIG_PATH } from "../../k0s/paths.ts";

/** The plan shows these commands once, but Corium waits until they can succeed. */
const POLLED_COMMAND = /k0s (status|kubectl)|networkctl reconfigure/;

/** The files have placeholders for UUIDs that appear only in the commands. The document must have exactly one array. */
function fillUuids(content: string, plan: string): string {
  const pattern = content.includes("ARRAY ") ? /mdadm .*--uuid=([\w:]+)/ : /mkfs.* -U ([\w-]+)/;
  const uuid = pattern.exec(plan)?.[1];
  if (uuid === undefined) throw new Error(`the plan has no UUID for the array or its filesystem:\n${plan}`);
  return content.replaceAll(/<uuid:\w+>/g, uuid).replaceAll(/\\x3cuuid:\w+\\x3e/g, uuid.replaceAll("-", "\\x2d"));
}

function renderWrite(file: string, plan: string): readonly string[] {
  const [, path = "", mode = "", content = ""] = /^(\S+) \((\d+)\)\n([^]*)$/.exec(file) ?? [];
  // Corium's units are masked.
  if (content.includes("Requires=corium-")) return [];
  const install = `install -D -m ${mode} ${path.endsWith(".netdev") ? "-g systemd-network " : ""}/dev/stdin`;
  const keyFile = /^PrivateKeyFile=(.*)$/m.exec(content)?.[1];
  return [
    `${install} ${path} <<'END'\n${fillUuids(content, plan).trimEnd()}\nEND`,
    ...(keyFile === undefined ? [] : [`wg genkey | ${install} ${keyFile}`]),
  ];
}

function renderCommand(command: string): string {
  if (POLLED_COMMAND.test(command)) return `until ${command}; do sleep 1; done`;
  if (command.startsWith("mdadm ")) return `${command}; udevadm settle`;
  if (command.startsWith("ln ")) return `mkdir -p ${dirname(command.split(" ").at(-1) ?? "")}; ${command}`;
  return command.replace(/\/run\/corium\/\S+\.yaml/, K0S_CONFIG_PATH);
}

export function renderBareScript(dryRun: string): string {
  const [plan = "", ...files] = dryRun.split(/^--- (?=\/)/m);
  const commands = [...plan.matchAll(/^ {4}(\S.*)$/gm)].map(([, command = ""]) => renderCommand(command));
  return ["set -e", ...files.flatMap((file) => renderWrite(file, plan)), ...commands].join("\n");
}

/** Turns the output of `corium bootstrap --dry-run` into a shell script that does the same without any check. */
import { dirname } from "node:path";

/** The plan shows these commands once, but repeats them until k0s is ready. */
const POLLED_COMMAND = /k0s (status|kubectl)/;

export function renderBareScript(dryRun: string): string {
  const [plan = "", ...files] = dryRun.split(/^--- (?=\/)/m);
  const writes = files.flatMap((file) => {
    const [, path = "", mode = "", content = ""] = /^(\S+) \((\d+)\)\n([^]*)$/.exec(file) ?? [];
    const keyFile = /^PrivateKeyFile=(.*)$/m.exec(content)?.[1];
    return [
      `install -D -m ${mode} /dev/stdin ${path} <<'END'\n${content.trimEnd()}\nEND`,
      ...(keyFile === undefined
        ? []
        : [`mkdir -p ${dirname(keyFile)}`, `wg genkey | install -m 640 -g systemd-network /dev/stdin ${keyFile}`]),
    ];
  });
  const commands = [...plan.matchAll(/^ {4}(\S.*)$/gm)].map(([, command = ""]) =>
    POLLED_COMMAND.test(command) ? `until ${command}; do sleep 1; done` : command,
  );
  return ["set -e", ...writes, ...commands].join("\n");
}

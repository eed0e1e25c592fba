/** The command line of the k0s simulator. */
// This import has to be here, because the bundle would otherwise run it after the certificate library.
import "reflect-metadata";
import { renderSortedYaml, loadSimConfig } from "./config.ts";
import {
  CONFIG_FILE_FLAG,
  K0S_CONTROLLER_FLAGS,
  FEATURE_GATES_FLAG,
  K0S_INSTALL_FLAGS,
  K0S_WORKER_FLAGS,
} from "./flag-sets.ts";
import { renderPflagHelp, parsePflags } from "./flags.ts";
import { runSimInstallCommand } from "./install.ts";
import { SIM_BANNER, recordSimInvocation, resolveUnderSimRoot, SIM_VERSION, SimError } from "./simulator.ts";
import { runSimStatusCommand } from "./status.ts";
import { existsSync } from "node:fs";

// The variable is meant for this runtime, and must not reach child processes.
delete process.env["BUN_BE_BUN"];

const HELP = `${SIM_BANNER}

Usage:
  k0s [command]

Available Commands:
  airgap      Tooling for airgapped installations
  backup      Back-Up k0s configuration. Must be run as root (or with sudo)
  config      Configuration related sub-commands
  controller  Run controller
  etcd        Manage etcd cluster
  install     Install k0s on a brand-new system. Must be run as root (or with sudo)
  kubeconfig  Create a kubeconfig file for a specified user
  kubectl     kubectl controls the Kubernetes cluster manager
  reset       Uninstall k0s. Must be run as root (or with sudo)
  restore     restore k0s state from given backup archive. Must be run as root (or with sudo)
  status      Get k0s instance status information
  token       Manage join tokens
  version     Print the k0s version
  worker      Run worker
`;

const out = (text: string): void => {
  process.stdout.write(text);
};

const wantsHelp = (argv: readonly string[]): boolean => argv.includes("--help") || argv.includes("-h");

async function configCommand(argv: readonly string[]): Promise<void> {
  const [verb, ...rest] = argv;
  if (verb === "create") {
    parsePflags([{ name: "include-images", type: "bool", help: "include the images" }], rest);
    return out(renderSortedYaml(await loadSimConfig({ path: "", isDefaults: true })));
  }
  if (verb === "validate") return await validate(rest);
  if (verb === undefined) return out(`Usage:\n  k0s config [create|edit|status|validate]\n`);
  throw new SimError(`unknown command "${verb}" for "k0s config"`);
}

/** Validates a configuration file, and prints nothing if it is valid. */
async function validate(argv: readonly string[]): Promise<void> {
  const parsed = parsePflags([CONFIG_FILE_FLAG, FEATURE_GATES_FLAG], argv);
  const path = parsed.given.get("config");
  if (path === undefined) throw new SimError('required flag(s) "config" not set');
  if (path === "") throw new SimError("--config can't be empty");
  const file = "failed to read configuration file: ";
  const unread = path === "-" || existsSync(resolveUnderSimRoot(path)) ? "failed to parse configuration: " : file;
  await loadSimConfig({ path, featureGates: parsed.text("feature-gates"), failing: { unread, invalid: "" } });
}

async function main(argv: readonly string[]): Promise<number> {
  const [command, ...rest] = argv;
  const sub = rest[0] ?? "";
  switch (command) {
    case undefined:
    case "help":
    case "--help":
    case "-h":
      out(HELP);
      return 0;
    case "version":
      parsePflags([], rest);
      out(`${SIM_VERSION}\n`);
      return 0;
    case "airgap":
      out((await import("./airgap.ts")).runSimAirgapCommand(rest));
      return 0;
    case "config":
      await configCommand(rest);
      return 0;
    case "status":
      // k0s waits only for the socket here, so the first SIGTERM does not stop it.
      process.once("SIGTERM", () => undefined);
      out(await runSimStatusCommand(rest));
      return 0;
    case "install":
      if (sub !== "controller" && sub !== "worker") {
        if (sub !== "" && !sub.startsWith("-")) throw new SimError(`unknown command "${sub}" for "k0s install"`);
        out(`${SIM_BANNER}\n\nUsage:\n  k0s install [controller|worker]\n`);
      } else if (wantsHelp(rest))
        out(
          renderPflagHelp(`k0s install ${sub} [flags]`, [
            ...(sub === "controller" ? K0S_CONTROLLER_FLAGS : K0S_WORKER_FLAGS),
            ...K0S_INSTALL_FLAGS,
          ]),
        );
      else await runSimInstallCommand(sub, rest.slice(1));
      return 0;
    case "controller":
      if (wantsHelp(rest)) out(renderPflagHelp("k0s controller [join-token] [flags]", K0S_CONTROLLER_FLAGS));
      else await (await import("./controller.ts")).runSimController(rest);
      return 0;
    case "worker":
      if (wantsHelp(rest)) out(renderPflagHelp("k0s worker [join-token] [flags]", K0S_WORKER_FLAGS));
      else await (await import("./worker.ts")).runSimWorker(rest);
      return 0;
    case "token":
      if (sub === "") out(`${SIM_BANNER}\n\nUsage:\n  k0s token [create|invalidate|list]\n`);
      else out(await (await import("./token.ts")).runSimTokenCommand(rest));
      return 0;
    case "kubectl": {
      const result = await (await import("./kubectl.ts")).runSimKubectlCommand(rest);
      out(result.out);
      process.stderr.write(result.err);
      return result.exitCode;
    }
    case "kubeconfig":
      if (sub === "") out(`${SIM_BANNER}\n\nUsage:\n  k0s kubeconfig [admin]\n`);
      else out(await (await import("./kubeconfig.ts")).runSimKubeconfigCommand(rest));
      return 0;
    case "etcd":
      if (sub === "") out(`${SIM_BANNER}\n\nUsage:\n  k0s etcd [leave|member-list]\n`);
      else out(await (await import("./etcd/command.ts")).runSimEtcdCommand(rest));
      return 0;
    case "backup":
      await (await import("./backup.ts")).runSimBackupCommand(rest);
      return 0;
    case "restore":
      return await (await import("./backup.ts")).runSimRestoreCommand(rest);
    case "reset":
      await (await import("./reset.ts")).runSimResetCommand(rest);
      return 0;
    default:
      throw new SimError(`unknown command "${command}" for "k0s"`);
  }
}

/** This is not awaited at the top level, because Bun cannot compile a module with top-level await to bytecode. */
async function runAndExit(argv: readonly string[]): Promise<never> {
  try {
    process.exitCode = await main(argv);
  } catch (error) {
    if (error instanceof SimError) {
      process.stderr.write(`Error: ${error.message}\n`);
      process.exit(1);
    }
    const [message, stack = ""] = error instanceof Error ? [error.message, error.stack] : [String(error)];
    process.stderr.write(`panic: ${message}\n\n${stack}\n`);
    process.exit(2);
  }
  process.exit();
}

const argv = process.argv.slice(2);
recordSimInvocation(argv);
void runAndExit(argv);

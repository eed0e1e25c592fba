/** Loads and inspects Corium's nftables table. At boot, corium-firewall.service loads it with the same two commands. */
import { API_PORT, type FirewallAnswer } from "../../api/wire.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { FileChangeHooks } from "../../lib/core/change-hooks.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import {
  FIREWALL_LOADED_FILE,
  FIREWALL_RULES_FILE,
  FIREWALL_TABLE,
  RECOVERY_MINUTES,
  RECOVERY_SET,
} from "../../render/firewall/model.ts";
import { DELETE_FIREWALL_TABLE, filtersIncomingTraffic } from "../../render/firewall/render.ts";

const TIMEOUT_MS = 60_000;
const NO_SUCH_OBJECT_CODE = "no-firewall";

/** Runs nft. `script` is executed as one transaction, which takes effect completely or not at all. */
export async function runNft(
  host: Host,
  action: string,
  args: readonly string[],
  script?: string,
): Promise<Result<string, AppError>> {
  const input = script === undefined ? {} : { stdin: script };
  const result = await host.exec({ argv: ["nft", ...args], timeoutMs: TIMEOUT_MS, ...input });
  if (result.exitCode === 0) return ok(result.stdout);
  const reason = result.stderr.trim().split("\n")[0] || (result.failure ?? "nft gave no error message");
  const code = reason.includes("No such file or directory") ? NO_SUCH_OBJECT_CODE : "firewall";
  return fail(code, `failed to ${action}: ${reason}`);
}

const listTable = (host: Host): Promise<Result<string, AppError>> =>
  runNft(host, "list the firewall rules", ["list", "table", ...FIREWALL_TABLE.split(" ")]);

async function loadRules(host: Host, rules: string): Promise<Result<void, AppError>> {
  const loaded = await runNft(host, "load the firewall rules", ["-f", "-"], rules);
  const listed = loaded.ok ? await listTable(host) : loaded;
  return listed.ok ? host.files.write(FIREWALL_LOADED_FILE, listed.value, { mode: 0o644 }) : listed;
}

async function removeRules(host: Host): Promise<Result<void, AppError>> {
  const removed = await runNft(host, "remove the firewall rules", ["-f", "-"], DELETE_FIREWALL_TABLE);
  return removed.ok ? host.files.remove(FIREWALL_LOADED_FILE) : removed;
}

export const firewallChangeHooks: FileChangeHooks = {
  async after([file], { host, reason, warn }) {
    const result = file?.next === undefined ? await removeRules(host) : await loadRules(host, file.next);
    if (result.ok || (reason !== "undo" && reason !== "recovery")) return result;
    // The rules that are being rolled back may lock the owner out, so having none is safer than keeping them.
    const removed = await removeRules(host);
    if (removed.ok) warn(`${formatErrorOnOneLine(result.error)}; the node runs without firewall rules`);
    return removed;
  },
};

/** Matches the line that nft lists for the recovery set while the API port is in it. */
const RECOVERY_ELEMENT = new RegExp(`^\\s*elements = \\{ ${API_PORT} timeout .*\\n`, "m");

/**
 * Compares the kernel's table with what was last loaded. Returns undefined for a node that needs no rules. `expected`
 * is set if the node's record has the rules file, so that a missing file is not mistaken for that.
 */
export async function readFirewallStatus(
  host: Host,
  expected: Pick<FirewallAnswer, "enabled"> | undefined,
): Promise<FirewallAnswer | undefined> {
  const rules = await host.files.readText(FIREWALL_RULES_FILE);
  const enabled = rules.ok ? filtersIncomingTraffic(rules.value) : expected?.enabled;
  if (enabled === undefined) return undefined;
  const [listed, loaded] = await Promise.all([listTable(host), host.files.readText(FIREWALL_LOADED_FILE)]);
  if (!listed.ok) return { enabled, state: listed.error.code === NO_SUCH_OBJECT_CODE ? "not-loaded" : "unknown" };
  const isAsLoaded = loaded.ok && listed.value.replace(RECOVERY_ELEMENT, "") === loaded.value;
  return {
    enabled,
    state: isAsLoaded ? "loaded" : "changed",
    ...(RECOVERY_ELEMENT.test(listed.value) && { isApiOpen: true }),
  };
}

/** Opens the API port to all addresses, until the time is up or the rules are loaded again. */
export async function openApiPortForRecovery(host: Host): Promise<Result<void, AppError>> {
  const set = `${FIREWALL_TABLE} ${RECOVERY_SET}`;
  // Adding an element that exists would not restart its timeout.
  const script = `flush set ${set}\nadd element ${set} { ${API_PORT} timeout ${RECOVERY_MINUTES}m }\n`;
  const added = await runNft(host, "open the API port", ["-f", "-"], script);
  if (added.ok) return ok(undefined);
  if (added.error.code !== NO_SUCH_OBJECT_CODE) return added;
  return fail(NO_SUCH_OBJECT_CODE, "no firewall blocks the API port on this node; nothing was changed");
}

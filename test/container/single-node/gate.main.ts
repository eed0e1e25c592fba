/**
 * Runs the upgrade's gate B inside a container node, which has no slots and no boot loader.
 *
 *   record                                    before the reboot: saves what an upgrade would record
 *   check TIMEOUT_SECONDS STEADY_SECONDS       after it: prints the gate's outcome for each format of that record
 */
import { readFileSync, writeFileSync } from "node:fs";
import { createRealHost } from "../../../lib/host/real.ts";
import { nodePaths } from "../../../lib/core/paths.ts";
import { openState } from "../../../state/open.ts";
import { beginOperation } from "../../../state/runner.ts";
import { createCurrentDocumentReader } from "../../../supervisor/node/document/current-document.ts";
import { tryReadBootFacts } from "../../../supervisor/node/machine.ts";
import { waitForKubernetesHealthGate } from "../../../supervisor/upgrade/gates.ts";
import { readPreStartHealth, captureKubernetesHealth } from "../../../supervisor/upgrade/inspect.ts";
import type { TrialBootRecord } from "../../../supervisor/upgrade/records.ts";
import { unwrap } from "../../support/unwrap.ts";

const RECORD = "/var/gate/record.json";

const [host, paths] = [createRealHost(), nodePaths()];
const state = unwrap(openState(paths));
const [boot, document] = [await tryReadBootFacts(host, paths), createCurrentDocumentReader(state)()?.document];
if (boot === undefined || document === undefined) throw new Error("this node is not in service");
const ports = { host, state, boot };
const [command, settleSeconds, steadySeconds] = process.argv.slice(2);

if (command === "record") {
  const run = beginOperation({ host, state, version: "test" }, "upgrade", { kind: "local" });
  if (!run.ok) throw new Error("another operation is running");
  const before = {
    ground: unwrap(await readPreStartHealth(ports, document)),
    cluster: await captureKubernetesHealth(ports, document),
  };
  run.value.succeed();
  writeFileSync(RECORD, JSON.stringify({ operation: run.value.id, before }));
  process.stdout.write(JSON.stringify(before.cluster));
} else {
  const { operation, before } = JSON.parse(readFileSync(RECORD, "utf8")) as TrialBootRecord;
  const settleMs = host.clock.monotonicMs() + Number(settleSeconds) * 1000;
  const trial = { operation, settleMs, before };
  const context = { ports, trial, run: { report: (message?: string) => void process.stderr.write(`${message}\n`) } };
  const passed = await waitForKubernetesHealthGate(context, document, Number(steadySeconds) * 1000);
  process.stdout.write(JSON.stringify(passed.ok ? "passed" : passed.error.message));
}

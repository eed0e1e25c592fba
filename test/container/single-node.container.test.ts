// budget: 2400 s
/** Tests a single node's isolation, backups, health gate and reset. Each test continues from the previous one. */
import { afterAll, beforeAll, setDefaultTimeout } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS, renderTestNodeDocument } from "../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import { registerEtcdBackupCases, registerSqliteBackupCase } from "./single-node/backup.ts";
import { registerGateCases } from "./single-node/gate.ts";
import { registerHardwareCases } from "./single-node/hardware.ts";
import { registerPlainHealthCase } from "./single-node/health.ts";
import { listHostLinks, registerIsolationCases } from "./single-node/isolation.ts";
import { registerLogUploadCase } from "./single-node/log-upload.ts";
import { registerNoGatewayCases } from "./single-node/no-gateway.ts";
import { registerKeepClaimCase } from "./single-node/reset.ts";
import { registerSshCase } from "./single-node/ssh.ts";

setDefaultTimeout(FIRST_BOOT_TIMEOUT_MS);

const SOLO = { name: "solo", number: 11, role: "single" } as const;
const linksBefore = listHostLinks();
const lab = await createContainerTestLab();
const node = lab.create(SOLO.name, SOLO.number);

beforeAll(async () => {
  await node.start();
  await lab.enroll(node, renderTestNodeDocument(SOLO, [SOLO]));
  await lab.operator.waitInService(SOLO.name, FIRST_BOOT_TIMEOUT_MS);
});
afterAll(() => lab.close());

registerIsolationCases(lab, node, linksBefore);
registerHardwareCases(lab, node);
registerPlainHealthCase(node);
registerNoGatewayCases(node);
registerLogUploadCase(lab, node);
registerSshCase(lab, node);
// A restore waits for the workload, so it comes before the gate's cases, which leave broken pods behind.
registerSqliteBackupCase(lab, node);
registerGateCases(lab, node);
// A revocation must reach every node, so it comes before the etcd cases, which leave a node without its daemon.
registerKeepClaimCase(lab, node, SOLO.number);
registerEtcdBackupCases(lab);

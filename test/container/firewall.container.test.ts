// budget: 1500 s
/** Tests a cluster whose nodes all have the firewall on. Each test continues from the previous one. */
import { afterAll } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS } from "../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createSite } from "./cluster-file/site.ts";
import * as cases from "./firewall/cases.ts";
import { addOutsider } from "./firewall/outsider.ts";
import { NEEDS_REAL_PODS } from "./harness/workload.ts";

const lab = await createContainerTestLab();
const site = { ...createSite(lab), outsider: await addOutsider(lab) };
afterAll(async () => {
  site.outsider.close();
  await lab.close();
}, FIRST_BOOT_TIMEOUT_MS);

const next = createTestSequence(FIRST_BOOT_TIMEOUT_MS);
type Case = (site: cases.FirewallSite) => Promise<void>;
const step = (name: string, run: Case): void => next(name, () => run(site));
const podStep = (name: string, run: Case): void =>
  isPrerequisiteMet(NEEDS_REAL_PODS) ? step(name, run) : testNeeding([NEEDS_REAL_PODS], name, () => run(site));

step("three controllers form a cluster with the firewall on from their first boot", cases.expectClusterForms);
step("a worker that is added to the file is let in, and joins", cases.expectAddedWorkerJoins);
step("a host outside the cluster and an operator reach only their documented ports", cases.expectOnlyListedPorts);
podStep("pods reach each other across nodes through DNS, and kubectl logs works", cases.expectPodsWork);
podStep("a host outside the cluster reaches a NodePort, but no pod or Service address", cases.expectOnlyNodePort);
step("status reports rules that were removed, and a restart of the unit loads them", cases.expectDriftReported);
step("an operator who is locked out gets back in through the console's route", cases.expectLockOutRecovered);
step("the virtual IP fails over, and its holder boots with the rules before its network", cases.expectFailover);

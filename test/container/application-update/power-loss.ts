/** Cuts the worker's power while it waits for the bucket, so that the cut lands inside a copy or a restore. */
import type { AddressInfo } from "node:net";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import { startRelay } from "../../support/relay.ts";
import { type CctlRun, waitDuring } from "../cluster-file/run.ts";
import { startBucket } from "../dead-site/bucket.ts";
import { eventually } from "../harness/eventually.ts";
import { WORKER } from "./chart.ts";
import type { Shop } from "./shop.ts";

/** The link between the site and its bucket. */
export interface BucketLink {
  readonly port: number;
  /** Gets what the nodes send. A request waits for it, and never reaches the bucket if it throws. */
  inspect?: ((text: string) => Promise<void>) | undefined;
}

export async function startBucketLink(lab: ContainerLab): Promise<BucketLink> {
  const bucket = await startBucket();
  const relay = await startRelay(
    { host: "127.0.0.1", port: 0 },
    { host: "127.0.0.1", port: bucket.httpPort },
    Infinity,
    async (chunk) => await link.inspect?.(chunk.toString("latin1")),
  );
  lab.onClose(() => Promise.all([relay.close(), bucket.stop()]));
  const link: BucketLink = { port: (relay.address() as AddressInfo).port };
  return link;
}

async function waitForWorker({ site, kubectl }: Shop): Promise<void> {
  const bootId = (await site.node(WORKER).shell.must("cat /proc/sys/kernel/random/boot_id")).trim();
  const fields = 'jsonpath={.status.nodeInfo.bootID} {.status.conditions[?(@.type=="Ready")].status}';
  await eventually(
    `${WORKER} to be Ready in its new boot`,
    async () => (await kubectl("get", "node", WORKER, "-o", fields)) === `${bootId} True`,
  );
}

/**
 * Holds the worker's uploads (PUT) or downloads (GET) of volume data once cctl has printed `after`, and cuts the worker's
 * power when the first one arrives. Returns when the worker is back, and throws if cctl ends before the cut.
 */
export async function cutPowerDuringTransfer(
  shop: Shop,
  link: BucketLink,
  run: CctlRun,
  { method, after = "" }: { readonly method: "PUT" | "GET"; readonly after?: string },
): Promise<void> {
  const transfer = new RegExp(`^${method} \\S*/restic-${WORKER}-\\w+/data/\\S+`);
  const released = Promise.withResolvers<void>();
  let held: string | undefined;
  link.inspect = async (text) => {
    const request = transfer.exec(text)?.[0];
    if (request === undefined || !run.output().includes(after)) return;
    held = request;
    await released.promise;
    throw new Error("the sender has lost power");
  };
  try {
    await waitDuring(run, `a ${method} of volume data from ${WORKER}`, () => held);
    await shop.site.node(WORKER).cut();
    process.stdout.write(`${WORKER} lost power during ${held}\n`);
  } finally {
    link.inspect = undefined;
    released.resolve();
  }
  await shop.site.node(WORKER).start();
  await waitForWorker(shop);
}

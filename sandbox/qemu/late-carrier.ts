/** Delays the carrier of a VM's first network interface at every boot, as a real port and its switch do. */
import type { VmOptions } from "./options.ts";
import type { QmpClient } from "./qmp.ts";
import type { SerialSession } from "./serial.ts";

const NIC = "nic0";
const POLL_MS = 100;
/** With a delay of a few seconds on top, the carrier still comes within the minute that systemd waits for it. */
const CONSOLE_WAIT_LIMIT_MS = 40_000;

/** Linux's driver uses the control queue of virtio-net, and the drivers of iPXE and OVMF do not. */
async function isLinuxDriverBound(qmp: QmpClient): Promise<boolean> {
  const path = `/machine/peripheral/${NIC}/virtio-backend`;
  const status = (await qmp.execute("x-query-virtio-status", { path })) as { readonly "guest-features": unknown };
  return JSON.stringify(status["guest-features"]).includes("VIRTIO_NET_F_CTRL_VQ");
}

/** Call this before the guest starts. QEMU runs commands in order, so the link is down before the guest runs. */
export function delayCarrier(options: VmOptions, qmp: QmpClient, console: SerialSession): void {
  if (options.lateCarrier === undefined) return;
  const { seconds, after } = options.lateCarrier;
  const bootsFromNetwork = options.tap !== undefined || options.pxe !== undefined;
  const setLink = (isUp: boolean): Promise<unknown> => qmp.execute("set_link", { name: NIC, up: isUp });
  let boots = 0;

  async function followBoot(): Promise<void> {
    const boot = (boots += 1);
    const [eventsBefore, textBefore] = [qmp.events().length, console.text().length];
    /** Returns false if another boot has begun meanwhile. */
    const waitFor = async (isDone: () => boolean | Promise<boolean>): Promise<boolean> => {
      while (boot === boots && !qmp.isClosed() && !(await isDone())) await Bun.sleep(POLL_MS);
      return boot === boots;
    };
    // Linux sets the receive filter when the link is set up. QEMU reports that once after each query.
    const isLinkSetUp = (): boolean =>
      qmp
        .events()
        .slice(eventsBefore)
        .some(({ event, data }) => event === "NIC_RX_FILTER_CHANGED" && data["name"] === NIC);
    await Promise.all([setLink(bootsFromNetwork), qmp.execute("query-rx-filter", { name: NIC })]);
    if (bootsFromNetwork && (await waitFor(() => isLinuxDriverBound(qmp)))) await setLink(false);
    await waitFor(isLinkSetUp);
    const limitMs = performance.now() + CONSOLE_WAIT_LIMIT_MS;
    await waitFor(
      () => after === undefined || after.test(console.text().slice(textBefore)) || performance.now() > limitMs,
    );
    const dueMs = performance.now() + seconds * 1000;
    if (await waitFor(() => performance.now() >= dueMs)) await setLink(true);
  }

  const startFollowingBoot = (): void =>
    void followBoot().catch((error: unknown) => {
      if (!qmp.isClosed()) throw error;
    });
  qmp.onEvent(({ event }) => {
    if (event === "RESET") startFollowingBoot();
  });
  startFollowingBoot();
}

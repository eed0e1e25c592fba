import { until } from "../../../sandbox/until.ts";
import type { TestLan } from "../../netboot/lan.ts";
import { runHostTool } from "./disk.ts";

/** Waits until cctl serves network boots on the laptop. Firmware tries the network only once, so it must start later. */
export const waitForNetbootServer = ({ laptop }: TestLan): Promise<boolean> =>
  until("cctl's proxyDHCP server", async () => (await runHostTool([...laptop, "ss", "-Huln"])).includes(":4011"), {
    limitMs: 180_000,
    everyMs: 500,
  });

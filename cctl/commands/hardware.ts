/** Implements `cctl status NODE --hardware`. */
import { formatHardwareReport } from "../output/hardware.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

export const showHardwareReport = readNode(async (client) => {
  const response = await client.get("/v1/hardware");
  return response.ok ? describeResponse(response, formatHardwareReport) : response;
});

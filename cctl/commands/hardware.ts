/** Implements `cctl status NODE --hardware`. */
import { explainTooOld } from "../client/too-old.ts";
import { formatHardwareReport } from "../output/hardware.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

export const showHardwareReport = readNode(async (client) => {
  const response = await client.get("/v1/hardware");
  if (response.ok) return describeResponse(response, formatHardwareReport);
  return explainTooOld(
    response.error,
    `${client.label} runs an older release that has no hardware report`,
    `upgrade the node, or read its kernel log with \`cctl logs ${client.name} --kernel\``,
  );
});

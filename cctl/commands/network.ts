/** Implements `cctl status NODE --network`. */
import { formatNetworkLines } from "../../api/messages/network.ts";
import { explainTooOld } from "../client/too-old.ts";
import { formatEscapedLines } from "../output/printable.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

export const showNetworkReport = readNode(async (client) => {
  const response = await client.get("/v1/network?check=true");
  if (response.ok) return describeResponse(response, (network) => formatEscapedLines(formatNetworkLines(network)));
  return explainTooOld(
    response.error,
    `${client.label} runs an older release that has no network report`,
    `upgrade the node, or list its interfaces with \`cctl status ${client.name} --hardware\``,
  );
});

/** Implements `cctl status NODE --network`. */
import { formatNetworkLines } from "../../api/messages/network.ts";
import { formatEscapedLines } from "../output/printable.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

export const showNetworkReport = readNode(async (client) => {
  const response = await client.get("/v1/network?check=true");
  return response.ok
    ? describeResponse(response, (network) => formatEscapedLines(formatNetworkLines(network)))
    : response;
});

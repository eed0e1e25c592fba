/**
 * Builds the response to a request that the HTTP parser rejected. There is no request object yet, so it is written to
 * the socket as raw text.
 */
import type { ErrorBody } from "../../api/wire.ts";
import { version } from "../../lib/core/version.ts";

export interface HttpParserError {
  readonly code?: string;
  /** The last packet received, which holds the whole request head or its end. */
  readonly rawPacket?: Buffer;
}

const REQUEST_LINE = /^[A-Z]+ \/| HTTP\/1\.[01]\r?$/;

/** The parser has one size limit for the whole head and does not report which part exceeded it. */
function isRequestLineTooLong(packet = ""): boolean {
  const longest = packet.split("\n").reduce((a, b) => (b.length > a.length ? b : a));
  return longest.length > packet.length / 2 && REQUEST_LINE.test(longest);
}

function classifyParserError(
  { code, rawPacket }: HttpParserError,
  headBytes: number,
): readonly [status: string, ErrorBody] {
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") {
    return ["408 Request Timeout", { error: "timed out reading the request; send it again" }];
  }
  if (code !== "HPE_HEADER_OVERFLOW") {
    return ["400 Bad Request", { error: "malformed request line, header or chunk", reason: "not-http" }];
  }
  const limit = `the request line and headers are limited to ${headBytes} bytes in total`;
  return isRequestLineTooLong(rawPacket?.toString("latin1"))
    ? ["414 URI Too Long", { error: `the path and query are too long: ${limit}`, reason: "uri-too-long" }]
    : [
        "431 Request Header Fields Too Large",
        { error: `${limit}; send fewer or shorter headers`, reason: "head-too-large" },
      ];
}

export function formatParserErrorResponse(error: HttpParserError, headBytes: number): string {
  const [status, body] = classifyParserError(error, headBytes);
  const text = `${JSON.stringify(body)}\n`;
  const head = [
    `HTTP/1.1 ${status}`,
    "content-type: application/json",
    `content-length: ${Buffer.byteLength(text)}`,
    `corium-version: ${version}`,
    "connection: close",
  ];
  return `${head.join("\r\n")}\r\n\r\n${text}`;
}

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";

import { type ParserError, refuseHead } from "./bad-head.ts";

interface Latest {
  readonly incoming: IncomingMessage;
  readonly outgoing: ServerResponse;
  readonly before: ServerResponse | undefined;
}

/** What the parser refuses gets a refusal and an end, never a crash. A wish for another protocol, or an unknown one, is passed over. */
export function answerOddRequests(web: Server, headBytes: number): void {
  const latest = new WeakMap<Duplex, Latest>();
  const refused = new WeakSet<Duplex>();
  web.prependListener("request", (incoming, outgoing) => {
    latest.set(incoming.socket, { incoming, outgoing, before: latest.get(incoming.socket)?.outgoing });
  });
  web.on("clientError", (error: Error & ParserError, socket) => {
    if (refused.has(socket)) return;
    refused.add(socket);
    const refuse = (): void => void (socket.writable ? socket.end(refuseHead(error, headBytes)) : socket.destroy());
    // What has come whole before it is carried out, so the refusal must not be taken for its answer.
    const last = latest.get(socket);
    const owed = last?.incoming.complete === true ? last.outgoing : last?.before;
    if (owed === undefined || owed.writableFinished || !socket.writable) refuse();
    else owed.once("close", refuse);
  });
  web.on("checkExpectation", (incoming, outgoing) => web.emit("request", incoming, outgoing));
  web.on("checkContinue", (incoming, outgoing) => {
    outgoing.writeContinue();
    web.emit("request", incoming, outgoing);
  });
}

/** `hello PEM PORT`: the daemon's stack, node:tls handing its sockets to node:http, with nothing behind it. */
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:tls";
import { TLS_SETTINGS } from "../../../api/tls-settings.ts";

const [file = "", port] = process.argv.slice(2);
const pem = readFileSync(file, "utf8");
const web = createServer(({ url, socket }, outgoing) => {
  const isOnePacket = url === "/one-packet";
  if (isOnePacket) socket.cork();
  outgoing.writeHead(200, { "content-type": "text/plain", "content-length": "6" });
  outgoing.end("hello\n");
  if (isOnePacket) socket.uncork();
});
createTlsServer({ ...TLS_SETTINGS, cert: pem, key: pem }, (socket) => {
  socket.on("error", () => socket.destroy());
  web.emit("connection", socket);
}).listen(Number(port), "127.0.0.1", () => process.stderr.write("listening on port\n"));

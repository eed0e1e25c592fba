/** Sends a GET request with additional CAs on Node.js, where cctl also runs, and whose `fetch` ignores Bun's `tls` option. */
import { type RequestOptions, get } from "node:https";
import { Readable } from "node:stream";

const STATUSES_WITHOUT_BODY = new Set([204, 205, 304]);

export const getWithNodeHttps = (url: URL, options: RequestOptions): Promise<Response> =>
  new Promise((resolve, reject) => {
    get(url, { ...options, agent: false }, (response) => {
      const { statusCode: status = 0, headers } = response;
      try {
        const body = STATUSES_WITHOUT_BODY.has(status) ? null : (Readable.toWeb(response) as unknown as ReadableStream);
        resolve(new Response(body, { status, headers: headers as Record<string, string> }));
      } catch (thrown) {
        // Response refuses a status outside 200 to 599.
        response.destroy();
        reject(thrown as Error);
      }
    }).on("error", reject);
  });

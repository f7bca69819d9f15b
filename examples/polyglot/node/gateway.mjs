// A gateway that keeps causal order. It answers each request with the response of an upstream service.
//
//   node gateway.mjs UPSTREAM_URL

import { createServer } from "node:http";
import { Clock, logFields, middleware, wrapFetch } from "./flocktime.mjs";

const upstream = process.argv[2];
if (!upstream) {
  console.error("usage: node gateway.mjs UPSTREAM_URL");
  process.exit(2);
}

const clock = new Clock({ warn: log });
const stamp = middleware(clock);
const fetchInOrder = wrapFetch(clock);

function log(msg, fields) {
  console.log(JSON.stringify({ ...logFields(clock), msg, ...fields }));
}

async function forward(response) {
  log("calling upstream");
  try {
    const answer = await fetchInOrder(upstream);
    const body = Buffer.from(await answer.arrayBuffer());
    log("upstream answered", { status: answer.status });
    response.writeHead(answer.status).end(body);
  } catch (error) {
    log("upstream failed", { error: error.message });
    response.writeHead(502).end();
  }
}

const server = createServer((request, response) => stamp(request, response, () => forward(response)));
server.listen(0, "127.0.0.1", () => log("listening", { url: `http://127.0.0.1:${server.address().port}` }));

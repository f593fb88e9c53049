// An HTTP server whose behaviour the request chooses: node server.mjs 1|2 HOST:PORT
import { createHash } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';

const [version, address] = process.argv.slice(2);
const BLOCK = Buffer.from(Array.from({ length: 65536 }, (_, index) => index % 251));

// Counters by name, which requests raise and wait for.
const counters = new Map();
const raised = new EventEmitter().setMaxListeners(0);

function raise(name) {
  counters.set(name, (counters.get(name) ?? 0) + 1);
  raised.emit(`${name} ${counters.get(name)}`);
}

async function reached(name, count) {
  if ((counters.get(name) ?? 0) < count) await once(raised, `${name} ${count}`);
}

const handlers = {
  // Describes the request as it arrived.
  async echo(request, response, { delay }) {
    const hash = createHash('sha256');
    let bytes = 0;
    for await (const chunk of request) {
      hash.update(chunk);
      bytes += chunk.length;
      if (delay) await sleep((delay * chunk.length) / BLOCK.length);
    }
    const { method, url, headers, trailers } = request;
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ method, url, headers, trailers, bytes, sha: hash.digest('hex') }));
  },
  async respond(request, response, { reply }) {
    const { status = 200, headers = {}, trailers, hints, body = '', wait = 0 } = JSON.parse(reply);
    await sleep(wait);
    if (hints) response.writeEarlyHints(hints);
    response.writeHead(status, headers);
    if (trailers) response.addTrailers(trailers);
    response.end(body);
  },
  async blocks(request, response, { count }) {
    await pipeline(Readable.from(Array(Number(count)).fill(BLOCK)), response);
  },
  async events(request, response, { count, delay }) {
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    for (let index = 0; index < count; index++) {
      if (index > 0) await sleep(Number(delay));
      response.write(`data: ${index}\n\n`);
    }
    response.end();
  },
  async duplex(request, response) {
    await pipeline(request, response);
  },
  // Responds only when `count` requests are open at once.
  async barrier(request, response, { id, count }) {
    raise(id);
    await reached(id, Number(count));
    response.end('released');
  },
  async until(request, response, { id, count }) {
    await reached(id, Number(count));
    response.end('reached');
  },
  // Never ends by itself, and counts the clients that leave.
  async hang(request, response, { id, begin }) {
    response.on('close', () => raise(`${id}-closed`));
    if (begin) response.write(BLOCK);
    raise(id);
  },
  // An upload that was cut off must not look complete.
  async upload(request, response, { id }) {
    request.once('data', () => raise(id));
    request.on('error', () => {});
    await once(response, 'close');
    const isCut = version === '1' ? !request.complete : request.stream.rstCode !== 0;
    if (isCut) raise(`${id}-cut`);
  },
  // Responds at once, and then counts the body.
  async accept(request, response, { id }) {
    let bytes = 0;
    request.on('data', (chunk) => (bytes += chunk.length));
    request.on('end', () => raise(`${id}-${bytes}`));
    await once(request, 'data');
    response.writeHead(202).end();
  },
  // Breaks off the response when the client says that it has the beginning.
  async vanish(request, response, { id }) {
    response.write('beginning');
    await reached(id, 1);
    if (version === '1') request.socket.destroy();
    else request.stream.destroy(new Error('vanished'));
  },
  async page(request, response) {
    response.setHeader('content-type', 'text/html');
    response.end(readFileSync(new URL('page.html', import.meta.url)));
  },
};

function handle(request, response) {
  const [path, query] = request.url.split('?');
  const handler = handlers[path.split('/').at(-1)] ?? handlers.echo;
  const parameters = Object.fromEntries(new URLSearchParams(query));
  handler(request, response, parameters).catch(() => response.destroy());
}

const server =
  version === '1'
    ? http.createServer({ maxHeaderSize: 65536, requestTimeout: 0, keepAliveTimeout: 0 }, handle)
    : http2.createServer(
        // Its own flood protection is not what is tested.
        { maxSessionMemory: 1000, maxHeaderListPairs: 1000, streamResetBurst: 100000 },
        handle,
      );
const [host, port] = address.split(':');
server.listen({ host, port: Number(port), backlog: 16384 });
